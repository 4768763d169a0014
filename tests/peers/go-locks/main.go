// A scheduler with valkeyrie's election and a lock of go-zookeeper. Each of the two has its own session.
//
// Usage: driver ZOOKEEPER ID. It reads commands from its input, and prints "> COMMAND: RESULT" when one has ended.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/kvtools/valkeyrie/store"
	"github.com/kvtools/zookeeper"
)

const (
	electionKey    = "scheduler/leader"
	lockPath       = "/jobs/nightly"
	sessionTimeout = 10 * time.Second
)

func main() {
	servers, id := []string{os.Args[1]}, os.Args[2]
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	connection, _, err := zk.Connect(servers, sessionTimeout)
	check(err)
	defer connection.Close()

	// valkeyrie passes this timeout on as that of the session.
	keys, err := zookeeper.New(ctx, servers, &zookeeper.Config{ConnectionTimeout: sessionTimeout})
	check(err)
	defer keys.Close()

	go campaign(keys, id)
	go serve(keys, zk.NewLock(connection, lockPath, zk.WorldACL(zk.PermAll)))
	<-ctx.Done()
}

func campaign(keys store.Store, id string) {
	election, err := keys.NewLock(context.Background(), electionKey, &store.LockOptions{Value: []byte(id)})
	check(err)

	lost, err := election.Lock(context.Background())
	check(err)
	fmt.Println("> leads")

	<-lost
	fmt.Println("> no longer leads")
}

func serve(keys store.Store, lock *zk.Lock) {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		result := "ok"
		switch input.Text() {
		case "lock":
			check(lock.Lock())
		case "unlock":
			check(lock.Unlock())
		case "leader":
			pair, err := keys.Get(context.Background(), electionKey, nil)
			check(err)
			result = string(pair.Value)
		default:
			log.Fatalf("unknown command %q", input.Text())
		}
		fmt.Printf("> %s: %s\n", input.Text(), result)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
