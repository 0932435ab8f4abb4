//go:build linux

// This file has both ends of how a node gives its cluster.conf to the others; see docs/adr/0069.

package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// The topics of the members' channel that carry a cluster.conf. The reply is a confchange.Receipt as JSON.
const (
	// CheckTopic asks for Node.Plan.
	CheckTopic = "check-conf"
	// StoreTopic asks for Node.Store.
	StoreTopic = "set-conf"
)

// SendOptions are the options of Send.
type SendOptions struct {
	// File is the file to send. Without it, that is this node's cluster.conf.
	File string
	// Hosts get the file. Without any, all its nodes do that do not have it from the start.
	Hosts []string
	// Strict refuses a file with warnings, and not only one with faults.
	Strict bool
	// RequireAll sends nothing unless all hosts answer.
	RequireAll bool
	// Transport reaches the hosts that the members' channel does not.
	Transport TransportFactory
	// Warn, unless it is nil, gets each problem of the preflight.
	Warn func(line string)
}

// Sent is the result of Send.
type Sent struct {
	// Version is the config_version of the file.
	Version string
	// Hosts have the file now.
	Hosts []string
}

// Send stores a file on all hosts at the same time, unless the running cluster refuses it. The error has a line
// for each host that does not have the file now.
func (n *Node) Send(ctx context.Context, o SendOptions) (Sent, error) {
	file := cmp.Or(o.File, n.file())
	text, err := config.Read(n.Env.FS, file)
	if err != nil {
		return Sent{}, fmt.Errorf("read the configuration: %w", err)
	}
	doc, err := config.Parse(file, text)
	if err != nil {
		return Sent{}, err
	}
	for _, issue := range config.Validate(doc, config.Options{}).Issues {
		if issue.Severity == severity.Problem || o.Strict {
			return Sent{}, fmt.Errorf("nothing was sent: %v", issue)
		}
	}
	conf, hosts := config.Decode(doc), o.Hosts
	if len(hosts) == 0 {
		local := ""
		if file == n.file() {
			local, _ = localnode.LocalName(ctx, n.Env, conf) // A machine that is none of the nodes has no name.
		}
		hosts = slices.DeleteFunc(NodeNames(conf), func(name string) bool { return name == local })
	}
	fallback := o.Transport(config.NameOf(doc))
	checked := CheckOn(ctx, channelFirst{n.tellMembers(ctx, hosts, CheckTopic, text), fallback}, hosts, doc)
	err = checked.Refusal()
	if err != nil {
		return Sent{}, fmt.Errorf("nothing was sent, because %w", err)
	}
	unreached := errors.Join(checked.Errors...)
	if unreached != nil && o.RequireAll {
		return Sent{}, unreached
	}
	if o.Warn != nil {
		for _, problem := range n.Preflight(ctx, conf).Problems {
			o.Warn(Unactivatable + problem)
		}
	}
	hosts = checked.Reached()
	stored, errs := StoreOn(ctx, channelFirst{n.tellMembers(ctx, hosts, StoreTopic, text), fallback}, hosts, doc)
	return Sent{strconv.Itoa(config.VersionOf(doc)), stored}, errors.Join(append(checked.Errors, errs...)...)
}

// tellMembers gives a file to those hosts that are running members, this node included, and returns their
// replies by name.
func (n *Node) tellMembers(ctx context.Context, hosts []string, topic string, file []byte) map[string]channel.Reply {
	running, err := localnode.ReadConfig(n.Env, config.RunningPath, localnode.Running) // Only root can.
	if err != nil || len(hosts) == 0 {
		return nil
	}
	replies := map[string]channel.Reply{}
	for _, reply := range channel.TellIfMember(ctx, n.Env, running, hosts, topic, file) {
		replies[reply.Node] = reply
	}
	local, _ := localnode.LocalName(ctx, n.Env, running)
	if slices.Contains(hosts, local) {
		data, err := json.Marshal(n.Receive(ctx, topic, file))
		replies[local] = channel.Reply{Data: data, Err: err}
	}
	return replies
}

// channelFirst is the Transport of one stage. It answers with what members have replied on their channel, and
// asks the other hosts through fallback.
type channelFirst struct {
	replies  map[string]channel.Reply
	fallback Transport
}

func (c channelFirst) Plan(ctx context.Context, host string, doc *xmldoc.Document) (confchange.Plan, error) {
	return c.result(host, func() (confchange.Plan, error) { return c.fallback.Plan(ctx, host, doc) })
}

func (c channelFirst) Store(ctx context.Context, host string, doc *xmldoc.Document) error {
	_, err := c.result(host, func() (confchange.Plan, error) {
		return confchange.Plan{}, c.fallback.Store(ctx, host, doc)
	})
	return err
}

func (c channelFirst) result(host string, fallback func() (confchange.Plan, error)) (confchange.Plan, error) {
	reply, asked := c.replies[host]
	if !asked || reply.Err != nil {
		plan, err := fallback()
		if err != nil && asked && !errors.Is(reply.Err, channel.ErrNotMember) {
			err = fmt.Errorf("%w; and without ricci: %w", err, reply.Err)
		}
		return plan, err
	}
	var receipt confchange.Receipt
	err := json.Unmarshal(reply.Data, &receipt)
	if err != nil {
		return receipt.Plan, fmt.Errorf("read the answer of node %s: %w", host, err)
	}
	if receipt.Error != "" {
		return receipt.Plan, fmt.Errorf("node %s: %s", host, receipt.Error)
	}
	return receipt.Plan, nil
}

// Receive answers what a member has sent with CheckTopic, StoreTopic or ProposeTopic, within channel.Limit.
func (n *Node) Receive(ctx context.Context, topic string, file []byte) (r confchange.Receipt) {
	ctx, cancel := context.WithTimeout(ctx, channel.Limit)
	defer cancel()
	plan, err := n.receive(ctx, topic, file)
	if err != nil {
		r.Error, r.Code = err.Error(), codeOf(err)
	}
	r.Plan = plan
	return r
}

func (n *Node) receive(ctx context.Context, topic string, file []byte) (plan confchange.Plan, err error) {
	if topic == ProposeTopic {
		return n.receiveProposal(ctx, file)
	}
	doc, err := config.Parse("cluster.conf", file)
	if err != nil {
		return plan, err
	}
	if topic == StoreTopic {
		return plan, n.lockAndStore(ctx, doc)
	}
	return n.Plan(ctx, doc)
}

func (n *Node) lockAndStore(ctx context.Context, doc *xmldoc.Document) error {
	release, err := Lock(ctx, n.Env, config.Path)
	if err != nil {
		return err
	}
	defer release()
	return n.Store(ctx, doc, StoreOptions{KeepNewer: true})
}
