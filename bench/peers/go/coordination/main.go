// Benchmark worker for the elections and double barriers of etcd's official Go client.
//
//	coordination ENDPOINT
//
// It accepts the same commands as bench/coordination/worker.js.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipes "go.etcd.io/etcd/client/v3/experimental/recipes"
	"golang.org/x/sys/unix"
)

type argument struct {
	Name         string
	Parties      int // in all processes
	Participants int // in this process
	TtlMs        int
}

type party struct {
	barrier    *recipes.DoubleBarrier
	EnteringAt float64 `json:"enteringAt"`
	EnteredAt  float64 `json:"enteredAt"`
	LeavingAt  float64 `json:"leavingAt"`
	LeftAt     float64 `json:"leftAt"`
}

type peer struct {
	client   *clientv3.Client
	sessions []*concurrency.Session // one per participant
	election *concurrency.Election
	inside   *party // between the commands enter and leave
}

func main() {
	log.SetFlags(0)
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:2], DialTimeout: 20 * time.Second})
	check(err)
	p := &peer{client: client}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var command map[string]argument
		check(json.Unmarshal(lines.Bytes(), &command))
		for name, arg := range command {
			response, err := json.Marshal(p.execute(name, arg))
			check(err)
			fmt.Println(string(response))
		}
	}
	concurrently(len(p.sessions), func(i int) { check(p.sessions[i].Close()) })
}

func (p *peer) execute(command string, arg argument) any {
	switch command {
	case "open":
		p.open(arg)
		return nil
	case "campaign":
		p.election = concurrency.NewElection(p.sessions[0], "go/election/"+arg.Name)
		check(p.election.Campaign(context.Background(), "leader"))
		return now()
	case "resign":
		resigningAt := now()
		check(p.election.Resign(context.Background()))
		return resigningAt
	case "pass":
		parties := make([]*party, arg.Participants)
		concurrently(len(parties), func(i int) { parties[i] = enter(p.sessions[i], arg).leave() })
		return parties
	case "enter":
		p.inside = enter(p.sessions[0], arg)
		return nil
	case "leave":
		return p.inside.leave()
	case "cpuMs":
		var usage unix.Rusage
		check(unix.Getrusage(unix.RUSAGE_SELF, &usage))
		return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6
	}
	log.Fatalf("unknown command %q", command)
	return nil
}

func (p *peer) open(arg argument) {
	added := make([]*concurrency.Session, max(0, arg.Participants-len(p.sessions)))
	concurrently(len(added), func(i int) {
		session, err := concurrency.NewSession(p.client, concurrency.WithTTL(arg.TtlMs/1_000))
		check(err)
		added[i] = session
	})
	p.sessions = append(p.sessions, added...)
}

func enter(session *concurrency.Session, arg argument) *party {
	barrier := recipes.NewDoubleBarrier(session, "go/barrier/"+arg.Name, arg.Parties)
	p := &party{barrier: barrier, EnteringAt: now()}
	check(barrier.Enter())
	p.EnteredAt = now()
	return p
}

func (p *party) leave() *party {
	p.LeavingAt = now()
	check(p.barrier.Leave())
	p.LeftAt = now()
	return p
}

func concurrently(count int, work func(i int)) {
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { work(i) })
	}
	all.Wait()
}

// Returns milliseconds on the clock of bench/coordination/clock.js.
func now() float64 {
	var at unix.Timespec
	check(unix.ClockGettime(unix.CLOCK_MONOTONIC, &at))
	return float64(at.Nano()) / 1e6
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
