package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/alert"
)

// TestAlerts fails if a delivery does. It then still returns all of them.
func (h Handlers) TestAlerts(ctx context.Context, in AlertTest) (all []Delivery, err error) {
	env := h.Node.Env
	file := localnode.File(env)
	conf, err := localnode.ReadConfig(env, file, localnode.Valid)
	if err != nil {
		return nil, err
	}
	if len(conf.Alerts()) == 0 {
		return nil, fmt.Errorf("%s has no alerts; see 'alert' in cluster.conf(5)", file)
	}
	host := localnode.DisplayName(ctx, env, conf)
	e := daemon.StampAlert(env, conf, alert.Notification{
		Kind: "test", Node: host, Text: "this is a test from " + host,
	})
	for _, to := range conf.Alerts() {
		if to.Name != cmp.Or(in.Name, to.Name) {
			continue
		}
		d := Delivery{Alert: to.Name}
		if failure := daemon.SendAlert(ctx, env, to, e); failure != nil {
			d.Error, err = failure.Error(), errors.Join(err, fmt.Errorf("%s: %w", to.Name, failure))
		}
		all = append(all, d)
	}
	if all == nil {
		return nil, fmt.Errorf("%s has no alert '%s'", file, in.Name)
	}
	return all, err
}
