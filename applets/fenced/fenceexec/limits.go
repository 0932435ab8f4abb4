//go:build linux

package fenceexec

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
)

// standardLimits are the options of the Fence Agent API that bound a wait for the device.
var standardLimits = []string{"login_timeout", "shell_timeout", "power_timeout"}

// withLongerLimits gives a device that was too slow more time, by putting the LimitFactor of a run into the agent's
// input. Our own agents take the factor. Others get multiples of the standard limits that their metadata declares.
// These are appended, because an agent takes the last line for an option.
func (r Runner) withLongerLimits(ctx context.Context, s method.Start) method.Start {
	if s.LimitFactor <= 1 {
		return s
	}
	s.Stdin = slices.Clone(s.Stdin)
	if IsBuiltin(r.Env, s.Agent) {
		s.Stdin = fmt.Appendf(s.Stdin, "%s=%d\n", agentproto.LimitFactor, s.LimitFactor)
		return s
	}
	metadata := metadataOf(ctx, r.Env, s.Agent, switchesLimit) // It is "" if the agent does not print it in time.
	options := optionsOf(s)
	for _, name := range standardLimits {
		usual, declared := declaredDefault(metadata, name)
		limit, valid := agentproto.ParseSeconds(cmp.Or(options.Get(name), usual))
		if declared && valid {
			s.Stdin = fmt.Appendf(s.Stdin, "%s=%.0f\n", name, math.Ceil(limit.Seconds()*float64(s.LimitFactor)))
		}
	}
	return s
}

// optionsOf returns the lines of an agent's input.
func optionsOf(s method.Start) (options config.FenceOptions) {
	for line := range strings.Lines(string(s.Stdin)) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		options = append(options, config.Arg{Name: name, Value: value})
	}
	return options
}
