// This file asks third-party fence agents for their metadata, the XML that lists their options and actions.
//
// A proof is fenced's test, ahead of any failure, that a node can be fenced: it asks the agent for the node's status
// (AskStatus). The sandbox is the set of restrictions that systemd puts on the daemon. It can hide a file from this
// process that haobox-agents.service, which runs programs for the daemon, can still run.

package fenceexec

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// MetadataLimit bounds an agent that is asked for its metadata while no fencing waits. Ours: Python needs seconds
	// on a busy machine.
	MetadataLimit = 30 * time.Second
	// metadataGrace is the time from SIGTERM to SIGKILL after the limit. Ours: the agent has not logged in anywhere.
	metadataGrace = 100 * time.Millisecond
	// metadataRetry is how long Switches does not ask again after a failure. Ours: an attempt should wait only once.
	metadataRetry = time.Minute
	// maxProgram is how many bytes of an agent's file are read. Our choice.
	maxProgram = 16 << 20
)

// metadataCache has a cachedMetadata for each agent's file. The proofs fill it, so that fencing rarely has to ask.
var metadataCache sync.Map

// cachedMetadata is what one version of an agent's file has printed.
type cachedMetadata struct {
	file os.FileInfo
	text string
	// retryAt is zero unless the agent has failed.
	retryAt time.Time
}

// cached returns the metadata of a file that has not changed since it was asked. After a recent failure of the agent,
// found is true and the text is "", so that the agent is not asked again yet.
func cached(file string, now time.Time) (text string, found bool) {
	entry, _ := metadataCache.Load(file)
	c, found := entry.(cachedMetadata)
	info, err := os.Stat(file)
	if !found || err != nil {
		return "", false
	}
	if !os.SameFile(info, c.file) || !info.ModTime().Equal(c.file.ModTime()) {
		return "", false
	}
	return c.text, c.retryAt.IsZero() || now.Before(c.retryAt)
}

// Switches returns the options that an agent must not get with a false value, because it may take any value as true.
// With missing_as_off="0", it would then report a node that it cannot find as off. Switches waits for the agent's
// metadata for at most limit. Our own agents have no such options: they understand false, and a file can change their
// defaults.
func Switches(ctx context.Context, env platform.Env, agent string, limit time.Duration) config.FenceSwitches {
	if IsBuiltin(env, agent) {
		return nil
	}
	return config.ParseFenceSwitches(agent, metadataOf(ctx, env, agent, limit))
}

// metadataOf returns the metadata of a third-party agent, or "". It waits for at most limit.
func metadataOf(ctx context.Context, env platform.Env, agent string, limit time.Duration) string {
	file, err := Find(env, agent)
	text, found := cached(file, env.Clock.Now())
	if err == nil && !found { // An agent that cannot be found has no metadata.
		// Fencing must go on without the metadata. If the agent fails to print them, the next proof reports that.
		text, _ = askMetadata(ctx, env, file, agent, limit)
	}
	return text
}

// declaredDefault returns the default of an option in an agent's metadata, and whether that declares the option.
func declaredDefault(metadata, option string) (value string, declared bool) {
	// This is not an XML parser, because in a sandbox the agent's warnings are mixed into the text. option is a fixed
	// name in the code, so it needs no quoting.
	element := regexp.MustCompile(`(?s)<parameter\s[^>]*\bname=["']` + option + `["'].*?</parameter>`)
	text := element.FindString(metadata)
	if m := regexp.MustCompile(`<content\s[^>]*\bdefault=["']([^"']*)`).FindStringSubmatch(text); m != nil {
		value = m[1]
	}
	return value, text != ""
}

// askMetadata returns an agent's metadata, or "" if it has none. A script may do its one job however it is called, so
// the agent runs only if its file holds metadata, or uses the library of fence-agents, which prints them.
func askMetadata(ctx context.Context, env platform.Env, file, agent string, limit time.Duration) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		// The sandbox may hide the file, so this is not a failure of the agent. No metadata is the cautious answer for
		// any other cause too: Switches still returns the harmful standard options, and AskStatus does not run the
		// agent and reports that the node was not checked.
		return "", nil
	}
	defer f.Close()
	// If Stat fails, info is nil. os.SameFile then reports false, so the entry in the cache is never used.
	info, _ := f.Stat()
	// If the read fails halfway, the agent is at worst taken for one without metadata.
	program, _ := io.ReadAll(io.LimitReader(f, maxProgram))
	holdsMetadata := bytes.Contains(program, []byte("<resource-agent"))
	usesLibrary := bytes.Contains(program, []byte("\nfrom fencing import "))
	if !holdsMetadata && !usesLibrary {
		return "", nil
	}
	out := platform.Head{Limit: sizelimit.Metadata.Max()}
	res, err := env.Runner.Run(ctx, platform.Cmd{Path: file, Args: []string{agent, "-o", "metadata"},
		Stdin: strings.NewReader("action=metadata\n"), Stdout: &out, Limit: limit, Grace: metadataGrace,
		Contained: true})
	if err == nil && out.Dropped() {
		err = sizelimit.Metadata.Err()
	}
	if err != nil {
		return "", fmt.Errorf("ask %s for its metadata: %w", agent, err)
	}
	if !res.OK() {
		// Remember the failure, unless the cache has a valid entry or the caller has only canceled the run.
		now := env.Clock.Now()
		if _, found := cached(file, now); !found && ctx.Err() == nil {
			metadataCache.Store(file, cachedMetadata{file: info, retryAt: now.Add(metadataRetry)})
		}
		return "", fmt.Errorf(`%s does not print its metadata: run "%[1]s -o metadata" to see why`, agent)
	}
	metadataCache.Store(file, cachedMetadata{file: info, text: out.String()})
	return out.String(), nil
}
