// Failover benchmark worker for etcd's official Go client.
//
//	failover ENDPOINTS
//
// It does the same as bench/failover/worker.js.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipes "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

const pause = 50 * time.Millisecond

type operation struct {
	Kind      string  `json:"kind"`
	StartedAt float64 `json:"startedAt"`
	EndedAt   float64 `json:"endedAt,omitempty"`
	Error     string  `json:"error,omitempty"`
}

var (
	recording  sync.Mutex
	operations []*operation
)

func main() {
	log.SetFlags(0)
	endpoints := strings.Split(os.Args[1], ",")
	for index := range endpoints {
		start(endpoints, index)
	}
	fmt.Println("running")
	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
	recording.Lock()
	check(json.NewEncoder(os.Stdout).Encode(operations))
}

func start(endpoints []string, index int) {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints,
		Logger:    zap.NewNop(),
		// Without pings, the client never leaves a stopped member. gRPC allows no shorter interval.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 2 * time.Second,
	})
	check(err)
	// Without this, a call waits indefinitely on a member that is cut off.
	ctx := clientv3.WithRequireLeader(context.Background())
	go repeat("lock", inSession(client, func(session *concurrency.Session) error {
		mutex := concurrency.NewMutex(session, "go/lock")
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}))
	go repeat("election", inSession(client, func(session *concurrency.Session) error {
		election := concurrency.NewElection(session, "go/election")
		if err := election.Campaign(ctx, "leader"); err != nil {
			return err
		}
		return election.Resign(ctx)
	}))
	go repeat("queue", func() error {
		queue := recipes.NewQueue(client, fmt.Sprintf("go/queue/%d", index))
		if err := queue.Enqueue("job"); err != nil {
			return err
		}
		_, err := queue.Dequeue()
		return err
	})
}

// Runs work in a session, and replaces the session once it is lost, as Conclave does.
func inSession(client *clientv3.Client, work func(*concurrency.Session) error) func() error {
	var session *concurrency.Session
	return func() (err error) {
		if session == nil || session.Ctx().Err() != nil {
			if session, err = concurrency.NewSession(client, concurrency.WithTTL(15)); err != nil {
				return err
			}
		}
		if err = work(session); errors.Is(err, rpctypes.ErrLeaseNotFound) {
			session.Orphan()
		}
		return err
	}
}

func repeat(kind string, work func() error) {
	for {
		current := &operation{Kind: kind, StartedAt: now()}
		recording.Lock()
		operations = append(operations, current)
		recording.Unlock()
		err := work()
		recording.Lock()
		current.EndedAt = now()
		if err != nil {
			current.Error = err.Error()
		}
		recording.Unlock()
		time.Sleep(rand.N(pause))
	}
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
