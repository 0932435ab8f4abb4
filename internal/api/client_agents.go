package api

import "context"

// RunProgram has "haobox agents" run a program, and waits for its end. Limit must allow for that.
// The program is ended when the call is.
func (c Client) RunProgram(ctx context.Context, r RunRequest) (RunResult, error) {
	return post[RunResult](ctx, c, Agents, "/v2/run", r)
}

// ReplacedDaemons returns the daemons of this node whose program was replaced since their start.
func (c Client) ReplacedDaemons(ctx context.Context) ([]string, error) {
	return get[[]string](ctx, c, Agents, "/v1/replaced")
}
