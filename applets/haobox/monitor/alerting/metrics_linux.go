package alerting

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/firewalld"
)

// This file turns the port for Prometheus on and off. After the change of cluster.conf, it asks each member for the
// PortState of that port until all have followed. The methods whose names end in Fault judge a PortState: each returns
// what is wrong for the user, or "". It is rgmanager that serves the metrics, so a node where it is Stopped serves
// none.

const (
	// scrapeLimit bounds one request for the metrics. It is the default scrape_timeout of Prometheus.
	scrapeLimit = 10 * time.Second
	// portLimit bounds the wait for the members to open or close the port. Our choice: firewalld takes seconds.
	portLimit = 30 * time.Second
	// portPause is the time between two looks at the members. Our choice.
	portPause = 500 * time.Millisecond
)

// edit writes the settings into the element metrics of cluster.conf. Those that the request leaves out stay unchanged.
func (in MetricsSetup) edit(doc *xmldoc.Document) error {
	e := doc.Root.Ensure("logging").Ensure("metrics")
	if in.Port < 0 || in.Port > math.MaxUint16 {
		return rpc.Errorf(rpc.Invalid, "%d is not a port number", in.Port)
	}
	if in.Port != 0 {
		e.SetAttr("port", strconv.Itoa(in.Port))
	}
	if in.Firewall != nil {
		value := "0"
		if *in.Firewall {
			value = "1"
		}
		e.SetAttr("firewall", value)
	}
	if list := strings.Join(in.Allow, " "); list == "all" {
		e.RemoveAttr("allow")
	} else if len(in.Allow) > 0 {
		e.SetAttr("allow", list)
	}
	networks, err := config.ParseNetworks(e.Get("allow"))
	emptyList := len(in.Allow) > 0 && e.Has("allow") && networks == nil // It may be an unset shell variable.
	if err == nil && emptyList {
		err = errors.New(`it is empty; name addresses, or "all"`)
	}
	if err != nil {
		return rpc.Errorf(rpc.Invalid, "--allow: %v", err)
	}
	return nil
}

// EnableMetrics refuses a port that a member uses otherwise, and succeeds once all members serve their metrics.
func (h Handlers) EnableMetrics(ctx context.Context, in MetricsSetup) (out MetricsResult, err error) {
	var conf *config.Config
	out.Change, err = clusterops.Change(ctx, h.Node, in.Options(ctx), func(doc *xmldoc.Document) error {
		if err := in.edit(doc); err != nil {
			return err
		}
		conf = config.Decode(doc)
		if in.Force {
			return nil
		}
		return firstFault(h.inspect(ctx, conf), PortState.takenFault)
	})
	if err != nil {
		return out, err
	}
	m := conf.Metrics() // It is not nil, because edit has added the element and checked it.
	for _, n := range conf.Nodes {
		out.Targets = append(out.Targets, net.JoinHostPort(cmp.Or(n.Address, n.Name), strconv.Itoa(m.Port)))
	}
	if in.Check || in.Force { // A dry run has changed nothing, and a forced change is not verified.
		return out, nil
	}
	rpc.Progress(ctx, fmt.Sprintf("Checking that each node serves metrics on port %d.", m.Port))
	all, err := h.await(ctx, conf, func(s PortState) string { return s.servingFault(m.Firewall) })
	if err != nil {
		return out, fmt.Errorf("metrics are enabled, but %w", err)
	}
	for _, r := range withoutOffline(ctx, all) {
		if r.Out.Stopped {
			rpc.Progress(ctx, "warning: "+r.Node+" serves no metrics until rgmanager is running there")
		} else if r.Out.Blocked {
			rpc.Progress(ctx, fmt.Sprintf("warning: the firewall on %s blocks port %d", r.Node, m.Port))
		}
	}
	return out, nil
}

// DisableMetrics succeeds once no member serves its metrics.
func (h Handlers) DisableMetrics(ctx context.Context, in MetricsRemoval) (api.Change, error) {
	var before *config.Config
	change, err := clusterops.Change(ctx, h.Node, in.Options(ctx), func(doc *xmldoc.Document) error {
		before = config.Decode(doc.Clone())
		if e := doc.Root.Child("logging").Child("metrics"); e != nil {
			e.Parent.Remove(e)
		}
		return nil
	})
	if err != nil {
		return change, err
	}
	if in.Check || before.Metrics() == nil {
		return change, nil
	}
	if _, err := h.await(ctx, before, PortState.closedFault); err != nil {
		return change, fmt.Errorf("metrics are disabled, but %w", err)
	}
	return change, nil
}

func (s PortState) takenFault() string {
	if s.InUse && !s.Serves {
		return "the port is in use and does not serve our metrics; choose another one with --port"
	}
	return ""
}

func (s PortState) servingFault(opensFirewall bool) string {
	switch {
	case s.Stopped:
		return ""
	case !s.Serves:
		return `the port does not serve them; see "haobox logs"`
	case s.Blocked && opensFirewall:
		return `the firewall still blocks the port; see "firewall-cmd --list-all-zones"`
	}
	return ""
}

func (s PortState) closedFault() string {
	if s.Serves {
		return "the port still serves them; remove --metrics from RGMGR_OPTS there, and restart haobox-rgmanager"
	}
	return ""
}

// inspect asks all members about the port that conf has for metrics.
func (h Handlers) inspect(ctx context.Context, conf *config.Config) []peer.Result[PortState] {
	q := PortQuery{Port: conf.Metrics().Port}
	return peer.CallMembers(ctx, h.peers(conf), configapply.NodeNames(conf), InspectMetrics, q)
}

// await repeats inspect until no member has a fault.
func (h Handlers) await(
	ctx context.Context, conf *config.Config, fault func(PortState) string,
) (all []peer.Result[PortState], err error) {
	for range platform.Poll(ctx, h.Node.Env.Clock, portPause, portLimit) {
		all = h.inspect(ctx, conf)
		err = firstFault(all, fault)
		if err == nil {
			break
		}
	}
	return all, cmp.Or(ctx.Err(), err)
}

// firstFault returns an error for the first member that could not be asked, or has a fault. Offline nodes are skipped.
func firstFault(all []peer.Result[PortState], fault func(PortState) string) error {
	for _, r := range slices.DeleteFunc(slices.Clone(all), isOffline) {
		if r.Err != nil {
			return fmt.Errorf("the port could not be checked on %s: %v", r.Node, r.Err)
		}
		if text := fault(r.Out); text != "" {
			return fmt.Errorf("on %s, %s", r.Node, text)
		}
	}
	return nil
}

// InspectMetrics is a member's part in EnableMetrics and DisableMetrics.
func (h Handlers) InspectMetrics(ctx context.Context, in PortQuery) (s PortState, err error) {
	env := h.Node.Env
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return s, err
	}
	s.Stopped = api.IsNotRunning(api.Ping(api.RGManager).Call(ctx, api.NewClient(env.FS)))
	sockets, _ := prober.Listening() // If the sockets cannot be listed, the port counts as free.
	for _, socket := range sockets {
		s.InUse = s.InUse || int(socket.Port()) == in.Port
	}
	s.Serves = servesMetrics(ctx, in.Port)
	if m := conf.Metrics(); m != nil && s.Serves {
		err = firewall.With(ctx, env, func(c *firewalld.Conn) {
			// Each t is one kind of traffic that allowed clients send to this node's own addresses.
			for _, t := range firewall.MetricsTraffic(m, firewall.Resolve(ctx, env, firewall.Hosts(conf)...).Own) {
				_, access := c.Admits(firewalld.Runtime, t)
				// Senders that an administrator has put into the zone drop or block are kept out on purpose (Bans).
				// That does not count as a blocked port.
				if !s.Blocked && access == firewalld.Closed {
					s.Blocked = !c.Bans(t)
				}
			}
		})
	}
	return s, err
}

// servesMetrics reports whether a local port answers with our metrics, and not with those of another exporter.
func servesMetrics(ctx context.Context, port int) bool {
	c := unixhttp.Client{Limit: scrapeLimit, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+strconv.Itoa(port))
	}}
	var page []byte
	err := c.Do(ctx, http.MethodGet, config.MetricsPath, nil, &page)
	return err == nil && bytes.Contains(page, []byte("\nhaobox_"))
}
