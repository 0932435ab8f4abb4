package guestwatch

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
)

// Identify returns the reply of the driver that a fence device belongs to.
func (s Set) Identify(ctx context.Context, env platform.Env, device config.FenceOptions) (machineid.Reply, error) {
	for _, d := range s {
		reply, err := d.Identify(ctx, env, device)
		if err != nil || reply != (machineid.Reply{}) {
			return reply, err
		}
	}
	return machineid.Reply{}, nil
}

// CheckMachine is [machineid.Check] with the replies of the hypervisors that need no password. The verdict is valid
// also with an error, which is why one of them has not replied.
func (s Set) CheckMachine(
	ctx context.Context, env platform.Env, conf *config.Config, node string,
) (machineid.Verdict, error) {
	facts := machineid.Load(env.FS)
	for _, t := range facts.Judge(conf, node).Ask {
		if t.Options.SendsPassword(t.Options.Get("agent")) {
			continue
		}
		reply, err := s.Identify(ctx, env, t.Options)
		if err != nil {
			return facts.Judge(conf, node), err
		}
		facts.Note(t, reply)
	}
	return facts.Judge(conf, node), nil
}
