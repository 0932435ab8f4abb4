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

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/healthcheck"
	"github.com/haobox/haobox/internal/services/healthcheck/prober"
	"github.com/haobox/haobox/internal/util/shell"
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

// proposal is a check that has passed. The zero value is none. url has no host, as in "tcp://:80", which in
// cluster.conf means the service's own address. status has the accepted HTTP statuses, and is "" for the default.
type proposal struct{ url, status, ca string }

// options returns the proposal as options of "haobox service set".
func (p proposal) options() string {
	text := "--health " + p.url
	if p.status != "" {
		text += " --health-status " + p.status
	}
	if p.ca != "" {
		text += " --health-ca " + p.ca
	}
	return text
}

// rank is lower for a check that proves more.
func (p proposal) rank() int {
	isPage := strings.HasPrefix(p.url, "http")
	switch {
	case isPage && p.status == "":
		return 0
	case isPage:
		return 1
	case p.url != "":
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
		url := strings.Replace(p.url, ":"+number, net.JoinHostPort(host, number), 1)
		return prober.Ask(ctx, resource.HealthCheck{URL: url, Status: p.status, CA: p.ca, Timeout: tryLimit})
	}
	tcp := proposal{url: "tcp://:" + number}
	if ask(tcp).Outcome != healthcheck.Passed {
		return proposal{}
	}
	if port == mysqlPort {
		return tcp
	}
	for _, p := range []proposal{
		{url: "http://:" + number + "/"}, {url: "https://:" + number + "/", ca: resource.NoCA},
	} {
		result := ask(p)
		if result.Status != 0 { // It speaks HTTP, but the status is wrong.
			rejected, p.status = true, withoutStartPage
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
	return cmp.Or(slices.MinFunc(all, func(a, b proposal) int { return a.rank() - b.rank() }), proposal{url: h.Page})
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
	o := h.editor(ctx, in)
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
	// The ports are tried at the first address of the service, or else on its node. OwnerName lists all nodes of a
	// clone, and the first one is taken.
	host, _, _ := strings.Cut(s.OwnerName, ",")
	top := resource.Load(resource.Builtin().Clone(), doc.Root).ByID(s.Name)
	if top != nil && len(top.Addresses()) > 0 {
		host = top.HealthCheck().Address.String()
	}
	p := bestCheck(ctx, host, s.Health)
	settings := []Setting{{"health", p.url}, {"health-status", p.status}, {"health-ca", p.ca}}
	spec, err := parseSpec(settings) // It refuses an empty URL, so it fails if no check was found.
	if err == nil {
		// A dry run of the change tries the check on the node where it would run.
		_, err = o.change(ctx, spec, checkOnly, (&revision{spec: spec, service: s}).edit)
	}
	if err != nil {
		o.Progress(fmt.Sprintf("%s listens on port %s. It has no health check, so it is not recovered if it hangs.",
			in.Service, portList(s.Health.Ports)))
		o.Progress(fmt.Sprintf(`No standard check fits it; give "haobox service set %s" `+
			"the option --health URL or --health-command COMMAND.", shell.Word(in.Service)))
		return out, ctx.Err() // To find no check is not an error, unless the search was interrupted.
	}
	if strings.HasPrefix(p.url, "tcp") {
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
