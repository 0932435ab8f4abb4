// This file proposes a health check for a service that has none.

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
	"github.com/haobox/haobox/internal/util/xmldoc"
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

// proposal is a check that has passed. The zero value is none.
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
	return slices.Index([]bool{isPage && p.status == "", isPage, p.url != "", true}, true)
}

// tryPort returns the best check that a port passes. A web server that answers with an error gets none, because a TCP
// check would hide that. Certificates are ignored: few are made out to an address.
func tryPort(ctx context.Context, host string, port uint16) proposal {
	number, rejected := strconv.Itoa(int(port)), false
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

// bestCheck tries all ports of a service at once. If this machine reaches none, it takes the page that the owner sees.
func bestCheck(ctx context.Context, host string, h api.ServiceHealth) proposal {
	all := make([]proposal, len(h.Ports))
	var tries sync.WaitGroup
	for i, port := range h.Ports {
		tries.Go(func() { all[i] = tryPort(ctx, host, port) })
	}
	tries.Wait()
	return cmp.Or(slices.MinFunc(all, func(a, b proposal) int { return a.rank() - b.rank() }), proposal{url: h.Page})
}

// ProposeCheck tries the ports of a service that has just been added without a health check, and proposes one. With
// ask, it adds the check if the person agrees. Otherwise it sets r.ProposedCheck, and changes nothing.
func (o Operator) ProposeCheck(ctx context.Context, r *Result, ask bool) error {
	doc, st, err := o.read(ctx)
	if err != nil {
		return err
	}
	s := st.Summary(st.FullName(r.Name))
	if s == nil || !s.Up() || !s.Application || s.Health.Check != "" || len(s.Health.Ports) == 0 {
		return nil
	}
	host, _, _ := strings.Cut(s.OwnerName, ",")
	top := resource.Load(resource.Builtin().Clone(), doc.Root).ByID(s.Name)
	if top != nil && len(top.Addresses()) > 0 {
		host = top.HealthCheck().Address.String()
	}
	p := bestCheck(ctx, host, s.Health)
	spec := &Spec{health: []xmldoc.Attr{
		{Name: "url", Value: p.url}, {Name: "status", Value: p.status}, {Name: "ca", Value: p.ca},
	}}
	o.Options.Force = false
	if p.url != "" { // The preflight tries it where it would run.
		_, err = o.change(ctx, spec, true, (&revision{spec: spec, service: s}).edit)
	}
	o.Progress(fmt.Sprintf("%s listens on port %s. It has no health check, so it is not recovered if it hangs.",
		r.Name, strings.ReplaceAll(strings.Trim(fmt.Sprint(s.Health.Ports), "[]"), " ", ", ")))
	if p.url == "" || err != nil {
		o.Progress(fmt.Sprintf(`No standard check fits it; give "haobox service set %s" `+
			"the option --health URL or --health-command COMMAND.", r.Name))
		return ctx.Err()
	}
	if strings.HasPrefix(p.url, "tcp") {
		o.Progress("A TCP check only shows that it takes connections; --health-command can ask the server itself.")
	}
	if ask && o.Confirm(fmt.Sprintf(`The check "%s" passes. Add it?`, p.options())) == nil {
		if _, err := o.Set(ctx, s.Name, spec); err != nil {
			return fmt.Errorf("%s is added, but not its health check: %w", r.Name, err)
		}
		r.Changed = true
		return nil
	}
	r.ProposedCheck = "haobox service set " + r.Name + " " + p.options()
	o.Progress("This adds a check that passes: " + r.ProposedCheck)
	return ctx.Err()
}
