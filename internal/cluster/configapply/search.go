//go:build linux

// This file looks for a running cluster from a node that has stopped or lost its files. A restore does that first,
// because a backup must not start a second cluster beside one that is running.
//
// The node asks all nodes that its old configurations list. It also listens on corosync's ports, because a running
// corosync keeps sending to each of its nodes. The senders that it hears there are the "callers".
//
// An answer is "foreign" if its sender has another key than the one that was tried. The embedded engine stands in for
// corosync where that is not used, and has no network ports.

package configapply

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
)

// listenLimit is how long Search listens at least. corosync calls each of its nodes four times in a token timeout,
// also one that is down: see knet_ping_interval in corosync.conf(5). Our choice, for timeouts of up to 20 s.
const listenLimit = 6 * time.Second

// KnownConfig is a configuration that a cluster has had, and its key. Key is nil for a cluster without one.
type KnownConfig struct {
	Conf *config.Config
	Key  []byte
}

func (w KnownConfig) keys() Keys {
	public := []byte(corosyncconf.PublicKey(w.Conf.Name))
	if w.Key == nil || slices.Equal(w.Key, public) {
		return NewKeys(public, keyIsPublic, w.Conf)
	}
	return NewKeys(w.Key, keyIsSecret, w.Conf)
}

// Found is the result of Search. It is zero if no node was heard, which does not prove that none runs.
type Found struct {
	// KnownConfig has the configuration of the nodes that run, and the key to which they answer.
	KnownConfig
	// Nodes have answered.
	Nodes   []string
	Quorate bool
}

// Search looks for running nodes of a cluster, while that is stopped on this node. It asks all nodes that the configs
// know, and listens on corosync's ports for nodes that they do not know. It fails if it hears a node that does not
// answer. It changes nothing. configs must not be empty.
func (n *Node) Search(ctx context.Context, configs []KnownConfig) (Found, error) {
	if !localnode.StackOf(n.Env).HasNetwork() {
		return Found{}, n.searchEmbedded(ctx, configs[0].Conf)
	}
	patience, ports := listenLimit, []int{}
	for _, tried := range configs {
		patience = max(patience, tried.Conf.Totem.Token/2) // That is time for two calls of corosync.
		ports = append(ports, corosyncconf.Ports(tried.Conf)...)
	}
	slices.Sort(ports)
	here := slices.DeleteFunc(host.Local(), func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
	callers, err := listenForCallers(here, slices.Compact(ports))
	if err != nil {
		return Found{}, err
	}
	defer callers.close()
	return n.begin(Options{}).search(ctx, configs, callers, patience)
}

// searchEmbedded fails if the embedded engine has members. They take no questions.
func (n *Node) searchEmbedded(ctx context.Context, conf *config.Config) error {
	e, err := localnode.Observe(ctx, n.Env, conf, corosync.Config{})
	if errors.Is(err, cluster.ErrNotRunning) {
		return nil
	}
	if err != nil {
		return err
	}
	defer e.Close()
	s, err := e.Status(ctx)
	if err == nil && len(s.Members()) > 0 {
		return errors.New("the cluster is running on other nodes: restore the backup on one of those")
	}
	return err
}

// searchAnswer is the answer of a node.
type searchAnswer struct {
	reply
	// tried is the configuration with whose key the node was asked, and peers the socket that uses this key.
	tried KnownConfig
	peers *Peers
}

// search asks the nodes with all configs in parallel, each with its own key. All of them stop after patience, or as
// soon as one has found a node with quorum.
func (op *operation) search(
	ctx context.Context, configs []KnownConfig, callers *callers, patience time.Duration,
) (Found, error) {
	var answers []searchAnswer
	var mu sync.Mutex
	var asking sync.WaitGroup
	waiting, enough := context.WithCancel(ctx)
	defer enough()
	for _, tried := range configs {
		state := PeerState{Keys: tried.keys(), conf: tried.Conf}
		peers, err := OpenPeers(anyPort, func() PeerState { return state }, nil)
		if err != nil {
			enough()
			asking.Wait()
			return Found{}, err
		}
		defer peers.Close() // It must stay open after the loop, because conclude fetches the file through it.
		s := peers.survey(op.Env.Clock, op.peerAddresses(ctx, tried.Conf, ""))
		hasQuorum := func() bool {
			return slices.ContainsFunc(s.all(), func(r reply) bool { return r.State == Quorate && !r.foreign })
		}
		callersSoFar := func() []netip.AddrPort { return callers.at(PeerPort(tried.Conf)) }
		asking.Go(func() {
			s.run(waiting, patience, callersSoFar, hasQuorum)
			if hasQuorum() {
				enough()
			}
			mu.Lock()
			defer mu.Unlock()
			for _, r := range s.all() {
				if !r.foreign && !r.staysOut() {
					answers = append(answers, searchAnswer{r, tried, peers})
				}
			}
		})
	}
	asking.Wait()
	if ctx.Err() != nil {
		return Found{}, ctx.Err()
	}
	return op.conclude(ctx, answers, callers.all())
}

// staysOut reports whether an answer comes from a node that has not started corosync and is no sign of a running
// cluster: it knows that its files are outdated, or it is this machine itself.
func (r reply) staysOut() bool {
	if r.State != Starting {
		return false
	}
	return r.Outdated || slices.Contains(host.Local(), r.from.Addr())
}

// conclude fetches the configuration of the best answer: one with quorum, or else the newest. It fails if a caller has
// not answered and no answer has quorum, because a cluster with an unknown key is then running there.
func (op *operation) conclude(
	ctx context.Context, answers []searchAnswer, callers []netip.Addr,
) (found Found, err error) {
	var best searchAnswer
	if answers != nil {
		best = slices.MinFunc(answers, func(a, b searchAnswer) int { return compareReplies(a.reply, b.reply) })
	}
	for _, caller := range callers {
		answered := slices.ContainsFunc(answers, func(s searchAnswer) bool { return s.from.Addr() == caller })
		if !answered && best.State != Quorate {
			return found, fmt.Errorf("corosync on %v is contacting this node, so the cluster is running there, "+
				`but it does not accept this node's key: bring this node back with "haobox node replace" there, `+
				"or stop the cluster there", caller)
		}
	}
	if answers == nil {
		return found, nil
	}
	file, err := best.peers.fetchConf(ctx, op.Env.Clock, best.from)
	hasStarted := func(s searchAnswer) bool { return s.State != Starting }
	fetchFailed := err != nil && ctx.Err() == nil
	corosyncRuns := len(callers) > 0 || slices.ContainsFunc(answers, hasStarted)
	if fetchFailed && !corosyncRuns {
		// Only nodes that are trying to start have answered, and those are silent between their attempts. No cluster
		// is running, so the failed fetch is no error.
		return found, nil
	}
	var doc *xmldoc.Document
	if err == nil {
		doc, err = config.Parse("cluster.conf of "+best.Node, file)
	}
	if err != nil {
		return found, fmt.Errorf("the cluster is running on %s; fetch its cluster.conf: %w", best.Node, err)
	}
	found = Found{KnownConfig: KnownConfig{config.Decode(doc), best.tried.Key}, Quorate: best.State == Quorate}
	if found.Conf.Name != best.tried.Conf.Name {
		return Found{}, fmt.Errorf("node %s is running the cluster %s with the same key", best.Node, found.Conf.Name)
	}
	for _, s := range answers {
		found.Nodes = append(found.Nodes, s.Node)
	}
	slices.Sort(found.Nodes)
	found.Nodes = slices.Compact(found.Nodes)
	return found, nil
}

// maxCallers bounds the addresses that callers remembers. Our choice: twice the nodes of the largest cluster.
const maxCallers = 64

// callers collects who sends to corosync's ports of this machine.
type callers struct {
	conns   []*net.UDPConn
	readers sync.WaitGroup

	mu    sync.Mutex
	heard []netip.Addr
}

// listenForCallers binds each address by itself. The wildcard address could be in use, because the sample cluster that
// Debian starts with corosync has the port on the loopback interface.
func listenForCallers(addresses []netip.Addr, ports []int) (*callers, error) {
	c := &callers{}
	for _, a := range addresses {
		for _, port := range ports {
			conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, uint16(port))))
			if errors.Is(err, syscall.EADDRNOTAVAIL) {
				continue // The address is not in use yet, or no longer.
			}
			if err != nil {
				c.close()
				return nil, fmt.Errorf("listen for other nodes: %w; stop corosync on this node", err)
			}
			c.conns = append(c.conns, conn)
			c.readers.Go(func() { c.read(conn) })
		}
	}
	return c, nil
}

func (c *callers) read(conn *net.UDPConn) {
	for {
		_, from, err := conn.ReadFromUDPAddrPort(make([]byte, 1)) // Only the sender matters.
		if err != nil {
			return
		}
		c.mu.Lock()
		if a := from.Addr().Unmap(); len(c.heard) < maxCallers && !slices.Contains(c.heard, a) {
			c.heard = append(c.heard, a)
		}
		c.mu.Unlock()
	}
}

func (c *callers) all() []netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.heard)
}

// at returns the address of each caller, with the given port.
func (c *callers) at(port int) (all []netip.AddrPort) {
	for _, a := range c.all() {
		all = append(all, netip.AddrPortFrom(a, uint16(port)))
	}
	return all
}

func (c *callers) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
	c.readers.Wait()
}

// NameIn returns the name of this machine in a configuration, as corosync will find it.
func (n *Node) NameIn(ctx context.Context, conf *config.Config) (string, error) {
	if !localnode.StackOf(n.Env).HasNetwork() {
		return localnode.LocalName(ctx, n.Env, conf)
	}
	return n.begin(Options{}).localName(ctx, conf)
}

// Install makes doc the cluster.conf of a node on which the cluster is stopped, and the configuration that it has
// used last: it cannot fall back on another one when it starts.
func (n *Node) Install(ctx context.Context, doc *xmldoc.Document, origin confchange.Origin) error {
	release, err := Lock(ctx, n.Env, config.Path)
	if err != nil {
		return err
	}
	defer release()
	conf := config.Decode(doc)
	err = n.replace(conf)
	if err != nil {
		return err
	}
	r := confchange.Revision{Version: conf.Version, Origin: origin}
	_ = revision.Announce(n.Env.FS, revision.Announcement{Revision: r}) // It is only for the history.
	defer revision.Withdraw(n.Env.FS)
	return n.saveRunning(nil, conf)
}
