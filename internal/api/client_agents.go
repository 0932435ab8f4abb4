package api

import (
	"context"

	"github.com/haobox/haobox/internal/config/confchange"
)

// RunProgram has "haobox agents" run a program, and waits for its end. Limit must allow for that.
// The program is ended when the call is.
func (c Client) RunProgram(ctx context.Context, r RunRequest) (RunResult, error) {
	return post[RunResult](ctx, c, Agents, "/v2/run", r)
}

// ReplacedDaemons returns the daemons of this node whose program was replaced since their start.
func (c Client) ReplacedDaemons(ctx context.Context) ([]string, error) {
	return get[[]string](ctx, c, Agents, "/v1/replaced")
}

// RolloutStep has "haobox agents" do a step of an activation. Limit must allow for that of the order.
func (c Client) RolloutStep(ctx context.Context, r StepRequest) (confchange.Answer, error) {
	return post[confchange.Answer](ctx, c, Agents, "/v1/rollout/step", r)
}

// RolloutFile has "haobox agents" check or store a cluster.conf.
func (c Client) RolloutFile(ctx context.Context, r FileRequest) (confchange.Receipt, error) {
	return post[confchange.Receipt](ctx, c, Agents, "/v1/rollout/file", r)
}

// LeadChange has a daemon carry out a change of the configuration, and calls each with all that it says. The change
// goes on if the call ends after the preflight.
func (c Client) LeadChange(ctx context.Context, d Daemon, r LeadRequest, each func(LeadNews)) error {
	return watch(ctx, c, d, "POST", "/v1/rollout/lead", r, func(news LeadNews) error { each(news); return nil })
}
