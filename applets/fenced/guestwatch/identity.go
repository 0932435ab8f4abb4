package guestwatch

import (
	"context"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
)

// Identify asks the hypervisors behind a fence device which of their guests this machine is. Each driver returns the
// zero Reply for a device of another kind. The result is zero too if no driver can tell.
func (s Set) Identify(ctx context.Context, env platform.Env, device config.FenceOptions) (machineid.Reply, error) {
	for _, d := range s {
		reply, err := d.Identify(ctx, env, device)
		if err != nil || reply != (machineid.Reply{}) {
			return reply, err
		}
	}
	return machineid.Reply{}, nil
}

// CheckMachine says whether this machine is the given node of conf. It is like [machineid.Check], but also asks the
// hypervisors that need no password. An error says why one of them has not replied. The verdict is valid even then,
// and rests on the replies so far.
func (s Set) CheckMachine(
	ctx context.Context, env platform.Env, conf *config.Config, node string,
) (machineid.Verdict, error) {
	facts := machineid.Load(env.FS)
	// Ask lists the fence devices whose reply would improve a first verdict.
	for _, target := range facts.Judge(conf, node).Ask {
		if target.Options.SendsPassword(target.Options.Get("agent")) {
			continue
		}
		reply, err := s.Identify(ctx, env, target.Options)
		if err != nil {
			return facts.Judge(conf, node), err
		}
		facts.Note(target, reply)
	}
	return facts.Judge(conf, node), nil
}
