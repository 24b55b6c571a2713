// Benchmark worker for the locks and elections of etcd's official Go client.
//
//	locks ENDPOINTS COUNTER LOGIN
//
// It uses the same line protocol as bench/peers/worker.js.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

type task struct {
	Use        string // lock or election
	Name       string // the contended resource; if empty, each operation uses a new, uncontended name
	Sessions   int
	Tasks      int // per session
	Times      int // operations per task, unless DurationMs elapses first; 0 means no limit
	DurationMs int
	IsTimed    bool
}

type login struct {
	TlsFiles *struct{ Ca, Cert, Key string }
}

type result struct {
	Count     int64     `json:"count"`
	Updates   int64     `json:"updates"` // counter increments
	ElapsedMs float64   `json:"elapsedMs"`
	CpuMs     float64   `json:"cpuMs"`
	Latencies []float64 `json:"latencies"`
}

// The Go client's mutex admits all goroutines of one session, so they are serialized locally first.
type session struct {
	*concurrency.Session
	turn sync.Mutex
}

type peer struct {
	client   *clientv3.Client
	counter  *os.File
	sessions []*session
	names    atomic.Int64
	updates  atomic.Int64
}

func main() {
	log.SetFlags(0)
	client, err := clientv3.New(config(os.Args[1], os.Args[3]))
	check(err)
	counter, err := os.OpenFile(os.Args[2], os.O_RDWR, 0)
	check(err)
	p := &peer{client: client, counter: counter}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var t task
		check(json.Unmarshal(lines.Bytes(), &t))
		response, err := json.Marshal(p.measure(t))
		check(err)
		fmt.Println(string(response))
	}
	for _, s := range p.sessions {
		check(s.Close())
	}
}

func config(endpoints, loginAsJSON string) clientv3.Config {
	var l login
	check(json.Unmarshal([]byte(loginAsJSON), &l))
	c := clientv3.Config{Endpoints: strings.Split(endpoints, ","), DialTimeout: 20 * time.Second}
	if l.TlsFiles != nil {
		ca, err := os.ReadFile(l.TlsFiles.Ca)
		check(err)
		own, err := tls.LoadX509KeyPair(l.TlsFiles.Cert, l.TlsFiles.Key)
		check(err)
		c.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}}
		c.TLS.RootCAs.AppendCertsFromPEM(ca)
	}
	return c
}

func (p *peer) measure(t task) result {
	for len(p.sessions) < t.Sessions {
		s, err := concurrency.NewSession(p.client)
		check(err)
		p.sessions = append(p.sessions, &session{Session: s})
	}
	var count atomic.Int64
	p.updates.Store(0)
	var all sync.WaitGroup
	var recording sync.Mutex
	latencies := []float64{}
	cpuBefore, startedAt := cpuMs(), time.Now()
	end := startedAt.Add(time.Duration(t.DurationMs) * time.Millisecond)
	for _, s := range p.sessions[:t.Sessions] {
		for range t.Tasks {
			all.Go(func() {
				for i := 0; (t.Times == 0 || i < t.Times) && time.Now().Before(end); i++ {
					calledAt := time.Now()
					p.cycle(s, t)
					count.Add(1)
					if t.IsTimed {
						recording.Lock()
						latencies = append(latencies, millisecondsSince(calledAt))
						recording.Unlock()
					}
				}
			})
		}
	}
	all.Wait()
	return result{
		Count:     count.Load(),
		Updates:   p.updates.Load(),
		ElapsedMs: millisecondsSince(startedAt),
		Latencies: latencies,
		CpuMs:     cpuMs() - cpuBefore,
	}
}

func (p *peer) cycle(s *session, t task) {
	ctx := context.Background()
	name := "go/" + t.Use + "/" + t.Name
	if t.Name == "" {
		name += fmt.Sprintf("%d-%d", os.Getpid(), p.names.Add(1))
	} else {
		s.turn.Lock()
		defer s.turn.Unlock()
	}
	switch t.Use {
	case "lock":
		mutex := concurrency.NewMutex(s.Session, name)
		check(mutex.Lock(ctx))
		if t.Name != "" {
			p.add()
		}
		check(mutex.Unlock(ctx))
	case "election":
		election := concurrency.NewElection(s.Session, name)
		check(election.Campaign(ctx, "leader"))
		check(election.Resign(ctx))
	default:
		log.Fatalf("unknown operation %q", t.Use)
	}
}

// Increments the counter, yielding between the read and the write, so that a broken lock loses updates.
func (p *peer) add() {
	var number [8]byte
	_, err := p.counter.ReadAt(number[:], 0)
	check(err)
	runtime.Gosched()
	binary.LittleEndian.PutUint64(number[:], binary.LittleEndian.Uint64(number[:])+1)
	_, err = p.counter.WriteAt(number[:], 0)
	check(err)
	p.updates.Add(1)
}

func millisecondsSince(start time.Time) float64 {
	return float64(time.Since(start).Microseconds()) / 1_000
}

func cpuMs() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
