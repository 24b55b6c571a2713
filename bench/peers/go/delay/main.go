// Usage: delay ONE_WAY LISTEN_PORT:TARGET_PORT...
//
// A TCP proxy on loopback that delays both directions by a duration such as 500us. The timers of Node and Go
// have a resolution of a millisecond, so it uses a timerfd, which needs Linux.
//
// It has a normal priority. A real-time one would keep the delay steady on busy cores, but the proxy would
// then wake up for every message, and take that CPU time from the libraries that send the most.
package main

import (
	"bytes"
	"log"
	"net"
	"os"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

type chunk struct {
	due  time.Time
	data []byte
}

func main() {
	runtime.GOMAXPROCS(1) // Idle threads would spin on the cores that the servers need.
	delay := must(time.ParseDuration(os.Args[1]))
	for _, link := range os.Args[2:] {
		port, target, _ := strings.Cut(link, ":")
		listener := must(net.Listen("tcp", "127.0.0.1:"+port))
		go func() {
			for {
				client := must(listener.Accept())
				server, err := net.Dial("tcp", "127.0.0.1:"+target)
				if err != nil {
					client.Close()
					continue
				}
				go forward(client, server, delay)
				go forward(server, client, delay)
			}
		}()
	}
	select {}
}

// Reading continues while earlier chunks wait, so the delay does not limit the throughput.
func forward(from, to net.Conn, delay time.Duration) {
	chunks := make(chan chunk, 1024)
	defer close(chunks)
	go deliver(chunks, to)
	buffer := make([]byte, 256<<10)
	for {
		size, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{time.Now().Add(delay), bytes.Clone(buffer[:size])}
	}
}

func deliver(chunks <-chan chunk, to net.Conn) {
	defer to.Close()
	fd := must(unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK))
	timer := os.NewFile(uintptr(fd), "timer")
	defer timer.Close()
	expirations := make([]byte, 8)
	for next := range chunks {
		if wait := time.Until(next.due); wait > 0 {
			setting := unix.ItimerSpec{Value: unix.NsecToTimespec(wait.Nanoseconds())}
			if err := unix.TimerfdSettime(fd, 0, &setting, nil); err != nil {
				log.Fatal(err)
			}
			must(timer.Read(expirations))
		}
		to.Write(next.data) // If this fails, so does the next read from that connection.
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
