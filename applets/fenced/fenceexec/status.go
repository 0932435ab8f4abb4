//go:build linux

// This file runs fence agents for checks that no administrator has ordered, such as the automatic test that a node can
// be fenced. Such a check must neither switch the node off nor get the account at the device locked by wrong
// passwords.

package fenceexec

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// AskStatus is Run for the action status, but only if the agent is known to understand it: one that ignores the action
// would switch a healthy node off. An agent that only declares monitor gets that action instead. Its failure counts,
// but its success says nothing about the node, and is reported as NotAsked.
func (r Runner) AskStatus(ctx context.Context, s method.Start) method.Ended {
	file, err := Find(r.Env, s.Agent)
	if err != nil || config.FenceAgentNamed(s.Agent).Builtin { // Run reports a missing agent. Ours know status.
		return r.Run(ctx, s)
	}
	metadata, err := askMetadata(ctx, r.Env, file, s.Agent, MetadataLimit)
	declared := declaredActions(metadata)
	why := " does not declare a status action in its metadata, so it is not run"
	switch {
	case err != nil:
		return notRun(s, err)
	case slices.Contains(declared, "status"):
		return r.Run(ctx, s)
	case slices.Contains(declared, "monitor"):
		// The action is never the first line, because package method puts it after the line with the node's name.
		s.Stdin = bytes.Replace(s.Stdin, []byte("\naction=status\n"), []byte("\naction=monitor\n"), 1)
		ev := r.Run(ctx, s)
		if ev.Exit != 0 {
			ev.Exit = 1 // The caller would take an exit status of 2 for the answer "off" of status.
			return ev
		}
		why = " reaches the device, but has no status action that would show whether it knows the node"
	}
	return method.Ended{ID: s.ID, Exit: -1, Failure: method.NotAsked, Detail: path.Base(s.Agent) + why}
}

// declaredActions returns the actions in an agent's metadata.
func declaredActions(metadata string) (names []string) {
	// An XML parser would not do, because in a sandbox the agent's warnings are mixed into its output.
	for _, m := range regexp.MustCompile(`<action\s[^>]*\bname=["']([a-z]+)["']`).FindAllStringSubmatch(metadata, -1) {
		names = append(names, m[1])
	}
	return names
}

// PasswordID identifies the address, user and password that a third-party agent gets, so that the cluster can remember
// their refusal. It returns "" for our own agents, and for one that gets no password. The ID goes over the network, so
// it has only 16 bits of a checksum, which cannot reveal the password.
func PasswordID(s method.Start) string {
	if !SendsPassword(s) || config.FenceAgentNamed(s.Agent).Builtin {
		return ""
	}
	sum := sha256.New()
	for _, a := range optionsOf(s) {
		secret := config.FenceOptions{a}.SendsPassword(s.Agent)
		if secret || slices.Contains([]string{"ip", "ipaddr", "login", "username"}, a.Name) {
			io.WriteString(sum, a.Name+"="+a.Value+"\n")
		}
	}
	return fmt.Sprintf("%s/%x", path.Base(s.Agent), sum.Sum(nil)[:2])
}

// runThirdParty runs a third-party agent that gets a password, and tells fenced whether that was accepted. A routine
// check first waits for a turn, which is fenced's permission to send the password, and may get none after a refusal.
// Such an agent does not say clearly that its password was refused, so that is only a guess. A check that an
// administrator has ordered therefore always runs.
func (p *Passwords) runThirdParty(ctx context.Context, r Runner, s method.Start) method.Ended {
	end := api.LoginResult{Password: PasswordID(s)}
	if p.Routine {
		turn, err := p.awaitTurn(ctx, api.LoginRequest{Password: end.Password, Urge: api.UrgeGuess})
		if err != nil {
			return notRun(s, err)
		}
		end.ID = turn.ID
		if !turn.OK {
			return notRun(s, errWithheld)
		}
	}
	ev := r.start(ctx, s)
	end.Verdict = r.verdictOf(ctx, s, ev)
	p.endTurn(ctx, end)
	if p.Routine && end.Verdict == api.VerdictAccepted {
		r.learnPresence(ctx, s)
	}
	return ev
}
