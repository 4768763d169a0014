// A client of Vitess' topology server, as vtctld and VTOrc are. No tablet runs.
//
// Usage: driver ZOOKEEPER ROOT ID. It reads commands from its input, and prints "> COMMAND: RESULT" when one has ended.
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

	"vitess.io/vitess/go/vt/proto/topodata"
	"vitess.io/vitess/go/vt/servenv"
	"vitess.io/vitess/go/vt/topo"
	_ "vitess.io/vitess/go/vt/topo/zk2topo"
)

const (
	cell     = "zone1"
	keyspace = "commerce"
	shard    = "-80"
)

type client struct {
	address, root, id string
	server            *topo.Server
	election          topo.LeaderParticipation
	unlock            func(*error)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	if err := servenv.GetFlagSetFor("vtctld").Set("topo-zk-base-timeout", "10s"); err != nil {
		log.Fatal(err)
	}
	// With the default of 45 s, a waiter would give up during a trial.
	topo.LockTimeout = 10 * time.Minute

	c := client{address: os.Args[1], root: os.Args[2], id: os.Args[3]}
	if err := c.connect(ctx); err != nil {
		log.Fatal(err)
	}
	defer c.server.Close()

	go c.serve()
	<-ctx.Done()
}

func (c *client) serve() {
	fmt.Println("> ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		result, err := c.execute(context.Background(), input.Text())
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("> %s: %s\n", input.Text(), result)
	}
}

func (c *client) connect(ctx context.Context) (err error) {
	if c.server, err = topo.OpenServer("zk2", c.address, c.root+"/global"); err != nil {
		return err
	}

	connection, err := c.server.ConnForCell(ctx, topo.GlobalCell)
	if err != nil {
		return err
	}
	c.election, err = connection.NewLeaderParticipation("vtctld", c.id)
	return err
}

func (c *client) execute(ctx context.Context, command string) (result string, err error) {
	switch command {
	case "create":
		err = c.createTopology(ctx)
	case "campaign":
		go c.campaign()
	case "leader":
		return c.election.GetCurrentLeaderID(ctx)
	case "lock keyspace":
		_, c.unlock, err = c.server.LockKeyspace(ctx, keyspace, "Reshard")
	case "lock shard":
		_, c.unlock, err = c.server.LockShard(ctx, keyspace, shard, "PlannedReparentShard")
	case "lock name":
		_, c.unlock, err = c.server.LockName(ctx, keyspace+"/move", "SwitchTraffic")
	case "unlock":
		c.unlock(&err)
	default:
		err = fmt.Errorf("unknown command %q", command)
	}
	return "ok", err
}

func (c *client) createTopology(ctx context.Context) error {
	if err := c.server.CreateCellInfo(ctx, cell, &topodata.CellInfo{ServerAddress: c.address, Root: c.root + "/" + cell}); err != nil {
		return err
	}
	if err := c.server.CreateKeyspace(ctx, keyspace, &topodata.Keyspace{DurabilityPolicy: "semi_sync"}); err != nil {
		return err
	}
	if err := c.server.CreateShard(ctx, keyspace, shard); err != nil {
		return err
	}

	return c.server.CreateTablet(ctx, &topodata.Tablet{
		Alias:    &topodata.TabletAlias{Cell: cell, Uid: 100},
		Hostname: "node-2",
		Keyspace: keyspace,
		Shard:    shard,
		Type:     topodata.TabletType_REPLICA,
	})
}

func (c *client) campaign() {
	if _, err := c.election.WaitForLeadership(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("> leads")
}
