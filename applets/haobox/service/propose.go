// This file finds a health check for a service that has none.

package service

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

const (
	// tryLimit bounds one attempt at a port. Our choice: a page that takes longer is too close to the default timeout.
	tryLimit = 2 * time.Second
	// mysqlPort is not asked for a page: MySQL blocks a host after max_connect_errors connections without a login.
	mysqlPort = 3306
	// withoutStartPage are the statuses of a web server that works, but may show nothing at "/". 400 is what an HTTPS
	// port answers to plain HTTP.
	withoutStartPage = "200-399,401-405"
)

// FindOwnCheck is a question between members. The owner of a service answers it, because a firewall may keep the other
// nodes from the ports.
var FindOwnCheck = rpc.Operation[Name, proposal]{
	Name: "member.find-check", Permission: access.Root, ReadOnly: true, Limit: rpc.WaitLimit,
	Summary: "Find the best health check that a service on this node passes.",
}

// proposal is a check that has passed. The zero value is none.
type proposal struct {
	// URL has no host, as in "tcp://:80", which in cluster.conf means the service's own address.
	URL string `json:"url,omitempty"`
	// Status has the accepted HTTP statuses, and is "" for the default.
	Status string `json:"status,omitempty"`
	CA     string `json:"ca,omitempty"`
}

// options returns the proposal as options of "haobox service set".
func (p proposal) options() string {
	text := "--health " + p.URL
	if p.Status != "" {
		text += " --health-status " + p.Status
	}
	if p.CA != "" {
		text += " --health-ca " + p.CA
	}
	return text
}

// rank is lower for a check that proves more.
func (p proposal) rank() int {
	isPage := strings.HasPrefix(p.URL, "http")
	switch {
	case isPage && p.Status == "":
		return 0
	case isPage:
		return 1
	case p.URL != "":
		return 2
	}
	return 3
}

// tryPort returns the best check that a port passes. A web server that answers with an error gets none, because a TCP
// check would hide that. Certificates are ignored: few are made out to an address.
func tryPort(ctx context.Context, host string, port uint16) proposal {
	number := strconv.Itoa(int(port))
	rejected := false
	// ask tries a proposal from this machine, so it has to put the host into the URL.
	ask := func(p proposal) healthcheck.Result {
		url := strings.Replace(p.URL, ":"+number, net.JoinHostPort(host, number), 1)
		return prober.Ask(ctx, resource.HealthCheck{URL: url, Status: p.Status, CA: p.CA, Timeout: tryLimit})
	}
	tcp := proposal{URL: "tcp://:" + number}
	if ask(tcp).Outcome != healthcheck.Passed {
		return proposal{}
	}
	if port == mysqlPort {
		return tcp
	}
	for _, p := range []proposal{
		{URL: "http://:" + number + "/"}, {URL: "https://:" + number + "/", CA: resource.NoCA},
	} {
		result := ask(p)
		if result.Status != 0 { // It speaks HTTP, but the status is wrong.
			rejected, p.Status = true, withoutStartPage
			result = ask(p)
		}
		if result.Outcome == healthcheck.Passed {
			return p
		}
	}
	if rejected {
		return proposal{}
	}
	return tcp
}

// bestCheck tries all ports of a service at once. If none passes from this machine, it takes the page that the
// service's own node has seen it serve, if there is one. h.Ports must not be empty.
func bestCheck(ctx context.Context, host string, h api.ServiceHealth) proposal {
	all := make([]proposal, len(h.Ports))
	var tries sync.WaitGroup
	for i, port := range h.Ports {
		tries.Go(func() { all[i] = tryPort(ctx, host, port) })
	}
	tries.Wait()
	return cmp.Or(slices.MinFunc(all, func(a, b proposal) int { return a.rank() - b.rank() }), proposal{URL: h.Page})
}

// bestCheckOnceServing is bestCheck for a server on this node. Some servers open their ports long before they accept
// connections, and would get a mere TCP check then. So it tries again, for up to limit, while connections wait.
func bestCheckOnceServing(
	ctx context.Context, clock platform.Clock, host string, h api.ServiceHealth, limit time.Duration,
) (p proposal) {
	for range platform.Poll(ctx, clock, lookPause, limit) {
		waited := prober.HasBacklog(h.Ports) // The server may catch up between an attempt and the look after it.
		p = bestCheck(ctx, host, h)
		serves := !waited && !prober.HasBacklog(h.Ports)
		if serves || strings.HasPrefix(p.URL, "http") {
			break
		}
	}
	return p
}

// FindOwnCheck tries the ports of a service from this node.
func (h Handlers) FindOwnCheck(ctx context.Context, in Name) (proposal, error) {
	doc, st, err := h.read(ctx)
	if err != nil {
		return proposal{}, err
	}
	s := st.Summary(in.Service)
	if s == nil || len(s.Health.Ports) == 0 {
		return proposal{}, nil
	}
	// The ports are tried at the first address of the service, or else on its node.
	host, grace := firstOwner(s), resource.DefaultHealthGrace
	if top := resource.Load(resource.Builtin().Clone(), doc.Root).ByID(s.Name); top != nil {
		grace = top.HealthCheck().Grace
		if len(top.Addresses()) > 0 {
			host = top.HealthCheck().Address.String()
		}
	}
	return bestCheckOnceServing(ctx, h.Node.Env.Clock, host, s.Health, grace), ctx.Err()
}

// firstOwner returns the node of a service. For a clone, OwnerName lists all of them.
func firstOwner(s *api.Service) string {
	node, _, _ := strings.Cut(s.OwnerName, ",")
	return node
}

// ProposedCheck is a health check that a service passes. It is empty if the service needs none, or none fits.
type ProposedCheck struct {
	// Offer adds the check.
	Offer *Offer `json:"offer,omitempty"`
	// Command is the command line that does the same.
	Command string `json:"command,omitempty"`
}

// addCheck gives the service of an Add the best health check that it passes, so that it is recovered if it hangs. If
// the service was there before, somebody may have removed its check, so addCheck only names the command.
func (h Handlers) addCheck(ctx context.Context, in Edit, result *Result) error {
	o := h.Editor(ctx, in)
	check, err := h.ProposeCheck(ctx, in.Name)
	if err != nil || check.Offer == nil {
		return err
	}
	if !result.Changed {
		result.ProposedCheck = check.Command
		o.Progress("It has no health check, so it is not recovered if it hangs. To add one, run: " + check.Command)
		return nil
	}
	o.Progress("adding a health check that it passes: " + check.Command)
	in.Service, in.Settings, in.Force = check.Offer.Service, check.Offer.Settings, false
	in.NoFirewall = true // Add has dealt with the ports.
	if _, err := h.Set(ctx, in); err != nil {
		// The service runs, as does one that no check fits.
		result.ProposedCheck = check.Command
		o.Progress(fmt.Sprintf("warning: %s has no health check, so it is not recovered if it hangs: %v",
			result.Name, err))
	}
	return ctx.Err()
}

// ProposeCheck tries the ports of a service without a health check, and proposes one. It changes nothing.
func (h Handlers) ProposeCheck(ctx context.Context, in Name) (out ProposedCheck, err error) {
	o := h.operator(ctx, Request{})
	doc, st, err := h.read(ctx)
	if err != nil {
		return out, err
	}
	s := st.Summary(st.FullName(in.Service))
	if s == nil || !s.Up() {
		return out, nil
	}
	if !s.Application { // It has only resources whose agents prove that they work, such as addresses and storage.
		return out, nil
	}
	if s.Health.Check != "" || len(s.Health.Ports) == 0 {
		return out, nil
	}
	own := rpc.Table{FindOwnCheck.Handle(h.FindOwnCheck)}
	owner := peer.Client{Env: h.Node.Env, Conf: config.Decode(doc), Local: own}.Node(firstOwner(s))
	p, err := FindOwnCheck.Call(ctx, owner, Name{s.Name})
	if err != nil { // The ports may be open to this node too.
		if p, err = h.FindOwnCheck(ctx, Name{s.Name}); err != nil {
			return out, err
		}
	}
	settings := []Setting{{"health", p.URL}, {"health-status", p.Status}, {"health-ca", p.CA}}
	spec, err := parseSpec(settings) // It refuses an empty URL, so it fails if no check was found.
	if err == nil {
		// A dry run of the change tries the check on the node where it would run.
		_, err = o.Change(ctx, spec, CheckOnly, (&revision{spec: spec, service: s}).edit)
	}
	if err != nil {
		o.Progress(fmt.Sprintf("%s listens on port %s. It has no health check, so it is not recovered if it hangs.",
			in.Service, portList(s.Health.Ports)))
		o.Progress(fmt.Sprintf(`No standard check fits it; give "haobox service set %s" `+
			"the option --health URL or --health-command COMMAND.", shell.Word(in.Service)))
		return out, ctx.Err() // To find no check is not an error, unless the search was interrupted.
	}
	if strings.HasPrefix(p.URL, "tcp") {
		o.Progress("A TCP check only shows that it accepts connections; --health-command can ask the server itself.")
	}
	question := fmt.Sprintf(`The check "%s" passes. Add it?`, p.options())
	return ProposedCheck{
		Offer:   &Offer{Question: question, Service: s.Name, Settings: settings},
		Command: "haobox service set " + shell.Word(in.Service) + " " + p.options(),
	}, ctx.Err()
}

// portList returns port numbers as a text, such as "80, 443".
func portList(ports []uint16) string {
	texts := make([]string, len(ports))
	for i, port := range ports {
		texts[i] = strconv.Itoa(int(port))
	}
	return strings.Join(texts, ", ")
}
