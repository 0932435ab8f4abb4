package doctor

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
)

// connectLimit is how long one of several SSI members gets to accept a connection. Ours:
// three members that are down fit into hypervisorLimit.
const connectLimit = 3 * time.Second

// ssi asks each z/VM fence device about its SSI cluster, once for each list of addresses.
func (e examiner) ssi(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil {
		return nil, nil
	}
	var all []SSI
	var asked []string
	for _, n := range f.Conf.Nodes {
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				fd := f.Conf.FenceDevice(d.Name)
				if fd == nil || !config.IsZVM(fd.Agent) {
					continue
				}
				agent := &zvm.Agent{Name: path.Base(fd.Agent), Dial: zvm.Dial}
				options := config.FenceArgs(d, *fd, n.Name)
				addresses, _, _ := agent.Names(e.env, options)
				key := d.Name + " " + strings.Join(addresses, ",")
				if slices.Contains(asked, key) {
					continue
				}
				asked = append(asked, key)
				// The check "fencing" says what is wrong with a device that has an error.
				c, err := agent.Survey(ctx, e.env, options, connectLimit)
				if err == nil && (c.Addresses > 1 || len(c.SSI.Members) > 0 || c.Gap != nil) {
					all = append(all, ssiFact(d.Name, c))
				}
			}
		}
	}
	return func(f *Facts) { f.SSI = all }, ctx.Err()
}

func ssiFact(device string, c zvm.Survey) SSI {
	s := SSI{
		Device: device, Away: len(c.SSI.Away()) > 0, Unnamed: len(c.SSI.Members) > c.Addresses, Forbidden: c.Forbidden,
		Undeclared: errors.Is(c.Gap, zvm.ErrUndeclared),
	}
	if len(c.SSI.Members) > 0 {
		s.Summary = c.SSI.Summary()
	}
	if c.Gap != nil {
		s.Gap = c.Gap.Error()
	}
	return s
}

// reachable returns the first of the members that accepts a connection, or else the first of all.
func reachable(ctx context.Context, members []*smapi.Client) *smapi.Client {
	if len(members) == 1 {
		return members[0]
	}
	return members[max(0, slices.IndexFunc(members, func(c *smapi.Client) bool {
		ctx, cancel := context.WithTimeout(ctx, connectLimit)
		defer cancel()
		conn, err := c.Dialer.Dial(ctx)
		if err == nil {
			_ = conn.Close() // nothing was sent
		}
		return err == nil
	}))]
}
