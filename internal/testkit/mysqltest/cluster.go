package mysqltest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
)

// Cluster is three servers that commit by majority. With MariaDB it is a Galera cluster, and with MySQL it is a Group
// Replication group. The servers listen only on the loopback interface.
type Cluster struct{ Nodes []*Server }

// StartCluster starts a cluster in which each node can write. It is removed when the test ends.
func StartCluster(t testing.TB, options ...string) *Cluster {
	t.Helper()
	pace.Cluster(t)
	need(t)
	dir, err := home()
	require.NoError(t, err)
	ports, err := proxy.FreePorts(12)
	require.NoError(t, err)
	c := &Cluster{}
	for _, port := range ports[:3] {
		id := strconv.FormatInt(numbers.Add(1), 10)
		s := &Server{data: filepath.Join(dir, id), port: port, options: append([]string{"--server-id=" + id}, options...)}
		t.Cleanup(func() { require.NoError(t, errors.Join(s.Kill(), os.RemoveAll(s.data))) })
		c.Nodes = append(c.Nodes, s)
	}
	if MariaDB() {
		require.NoError(t, c.startGalera(t.Context(), ports[3:]))
	} else {
		require.NoError(t, c.startGroup(t.Context()))
	}
	require.NoError(t, c.AwaitAll(t.Context()))
	return c
}

// StartGroup starts a group of MySQL with one primary, which is the first node.
func StartGroup(t testing.TB, options ...string) *Cluster {
	t.Helper()
	if MariaDB() {
		t.Skip("only MySQL has groups: set " + binVar)
	}
	return StartCluster(t, append(options, "--group-replication-single-primary-mode=ON")...)
}

// Hosts returns the addresses of all nodes for [URL], beginning with one of them.
func (c *Cluster) Hosts(first int) string {
	var hosts []string
	for i := range c.Nodes {
		hosts = append(hosts, c.Nodes[(first+i)%len(c.Nodes)].Address())
	}
	return strings.Join(hosts, ",")
}

// galeraLibrary is where Debian's package galera-4 installs the replication provider.
const galeraLibrary = "/usr/lib/galera/libgalera_smm.so"

// startGalera needs three more ports for each node: one for its peers, one to receive missed commits (IST), and one to
// receive a full state transfer (SST).
func (c *Cluster) startGalera(ctx context.Context, ports []int) error {
	if _, err := os.Stat(galeraLibrary); err != nil {
		return fmt.Errorf("apt-get install galera-4 rsync: %w", err)
	}
	empty, err := template()
	if err != nil {
		return err
	}
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	for i, s := range c.Nodes {
		s.options = append([]string{
			"--skip-log-bin", "--binlog-format=ROW", "--innodb-autoinc-lock-mode=2", "--wsrep-on=ON", "--wsrep-provider=" + galeraLibrary,
			"--wsrep-cluster-address=gcomm://" + at(0) + "," + at(1) + "," + at(2), "--wsrep-node-name=" + at(i), "--wsrep-node-address=" + at(i),
			"--wsrep-provider-options=gcache.size=128M;gmcast.listen_addr=tcp://" + at(i) + ";ist.recv_addr=" + at(3+i) + ";ist.recv_bind=" + at(3+i),
			"--wsrep-sst-receive-address=" + at(6+i),
		}, s.options...)
		if err := errors.Join(os.CopyFS(s.data, os.DirFS(empty)), s.dropRoot()); err != nil {
			return err
		}
		if i == 0 {
			err = s.upWith("--wsrep-new-cluster")
		} else {
			err = s.Up()
		}
		if err = errors.Join(err, s.awaitStatus(ctx, "wsrep_local_state_comment", "Synced")); err != nil {
			return err
		}
	}
	_, err = c.Nodes[0].Ask(ctx, "CREATE USER admin; GRANT ALL ON *.* TO admin WITH GRANT OPTION")
	return err
}

// dropRoot makes the server run as the user mysql if the test runs as root. A node receives a state transfer through
// rsync, and an rsync that is started by root switches to the user nobody, who could not write to the data directory.
func (s *Server) dropRoot() error {
	if os.Getuid() != 0 {
		return nil
	}
	owner, err := user.Lookup("mysql")
	if err != nil {
		return err
	}
	id, err := strconv.Atoi(owner.Uid)
	s.user = owner.Username
	return errors.Join(err, os.Lchown(filepath.Dir(s.data), id, -1), filepath.WalkDir(s.data, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, id, -1))
	}))
}

// upWith is like Up, with additional options for this start only.
func (s *Server) upWith(options ...string) error {
	usual := s.options
	s.options = slices.Concat(usual, options)
	defer func() { s.options = usual }()
	return s.Up()
}

func (s *Server) awaitStatus(ctx context.Context, name, want string) error {
	return s.await(ctx, "SELECT variable_value FROM information_schema.global_status WHERE variable_name = '"+name+"'", want)
}

// startGroup uses the communication stack MYSQL, which shares the servers' own ports. The default stack would listen on
// all interfaces.
func (c *Cluster) startGroup(ctx context.Context) error {
	for i, s := range c.Nodes {
		s.options = append([]string{
			"--plugin-load-add=group_replication.so", "--report-host=127.0.0.1", "--group-replication-start-on-boot=OFF",
			"--group-replication-group-name=8a94f357-aab4-11df-86ab-c80aa9429562", "--group-replication-single-primary-mode=OFF",
			"--group-replication-communication-stack=MYSQL", "--group-replication-local-address=" + s.Address(), "--group-replication-group-seeds=" + c.Hosts(0),
			"--group-replication-member-expel-timeout=0", // as docs/mysql.md recommends
		}, s.options...)
		if err := s.renew(); err != nil {
			return err
		}
		const accounts = "SET sql_log_bin = 0; CREATE USER member0, member1, member2; GRANT ALL ON *.* TO member0, member1, member2; SET sql_log_bin = 1;"
		login := fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_USER = 'member%d' FOR CHANNEL 'group_replication_recovery';", i)
		join := "START GROUP_REPLICATION"
		if i == 0 {
			join = bootstrapGroup
		}
		if _, err := s.Ask(ctx, accounts+login+join); err != nil {
			return err
		}
	}
	return nil
}

// CutOff ends the connections between a node and its peers, until heal is called. Clients still reach it.
func (c *Cluster) CutOff(ctx context.Context, node int) (heal func() error, err error) {
	if !MariaDB() {
		return func() error { return c.setLogins(ctx, node, "UNLOCK") }, c.setLogins(ctx, node, "LOCK")
	}
	isolate := func(on string) error {
		_, err := c.Nodes[node].Ask(ctx, "SET GLOBAL wsrep_provider_options = 'gmcast.isolate="+on+"'")
		return err
	}
	return func() error { return isolate("0") }, isolate("1")
}

// setLogins locks or unlocks the accounts with which a member of a group and its peers connect to each other. That is
// the only way to cut them off, because they use the same port as the clients, so no proxy can stand between them.
func (c *Cluster) setLogins(ctx context.Context, node int, state string) error {
	for i, s := range c.Nodes {
		accounts := fmt.Sprintf("'member%d'", node)
		if i == node {
			accounts = fmt.Sprintf("'member%d', 'member%d'", (node+1)%3, (node+2)%3)
		}
		kills, err := s.Ask(ctx, "SET sql_log_bin = 0, @was = @@super_read_only; SET GLOBAL super_read_only = OFF;"+
			"ALTER USER "+accounts+" ACCOUNT "+state+"; SET GLOBAL super_read_only = @was;"+
			"SELECT CONCAT('KILL ', id, ';') FROM information_schema.processlist WHERE user IN ("+accounts+")")
		if err == nil && state == "LOCK" {
			_, err = s.Ask(ctx, kills)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// AwaitLoss waits until the other nodes have removed one from the cluster. A group resumes commits several seconds
// before that.
func (c *Cluster) AwaitLoss(ctx context.Context, node int) error {
	s := c.Nodes[(node+1)%len(c.Nodes)]
	if MariaDB() {
		return s.awaitStatus(ctx, "wsrep_cluster_size", "2")
	}
	return s.await(ctx, "SELECT COUNT(*) FROM performance_schema.replication_group_members", "2")
}

// AwaitAll waits until all three nodes are working members of the cluster.
func (c *Cluster) AwaitAll(ctx context.Context) error { return c.AwaitMembers(ctx, 0, 1, 2) }

// AwaitMembers waits until each of the given nodes works, and sees a cluster of that many nodes. It asks every node twice,
// because a node that was frozen believes for seconds that nothing has happened.
func (c *Cluster) AwaitMembers(ctx context.Context, nodes ...int) error {
	size := strconv.Itoa(len(nodes))
	for _, node := range slices.Concat(nodes, nodes) {
		s := c.Nodes[node]
		var err error
		if MariaDB() {
			err = errors.Join(s.awaitStatus(ctx, "wsrep_cluster_size", size), s.awaitStatus(ctx, "wsrep_local_state_comment", "Synced"))
		} else {
			err = s.await(ctx, "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'", size)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CatchUp waits until each node has applied all that the cluster has committed.
func (c *Cluster) CatchUp(ctx context.Context) error {
	for _, s := range c.Nodes {
		if _, err := s.Ask(ctx, "SET "+Fresh()+"; SELECT COUNT(*) FROM mysql.db"); err != nil {
			return err
		}
	}
	return nil
}

// Fresh returns the setting that makes a connection wait for what other nodes have committed before it reads. It can
// also be used as a parameter of a [DSN].
func Fresh() string { return either("wsrep_sync_wait=1", "group_replication_consistency='BEFORE'") }
