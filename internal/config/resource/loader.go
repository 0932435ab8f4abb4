package resource

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/conf"
	"github.com/haobox/haobox/platform"
)

const (
	// AgentDir is where rgmanager looks for resource agents.
	AgentDir = "/usr/share/cluster"
	// MetadataLimit is the longest time an agent gets to print its metadata.
	// Our choice: the original waits forever. A shell agent needs about 20 ms.
	MetadataLimit = 10 * time.Second
	// MetadataSize is the longest metadata that is read, in bytes. Our choice.
	MetadataSize = 1 << 20
)

// LoadRules asks every agent in dir for its metadata, in the order of the
// directory, and returns the rules. Agents without usable metadata give none,
// and say nothing. out gets what is said on the way; it may be nil. The error
// is that of reading dir.
func LoadRules(
	ctx context.Context, fsys platform.FS, runner platform.Runner, dir string, out func(Message),
) (Rules, error) {
	if out == nil {
		out = func(Message) {}
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read the directory of resource agents %s: %w", dir, err)
	}
	rules := Rules{}
	for _, e := range entries {
		name := e.Name()
		file := path.Join(dir, name)
		info, err := fsys.Stat(file) // through symlinks
		isProgram := err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0
		if !isProgram || strings.HasSuffix(name, "~") {
			continue
		}
		// The package fence-agents (seen in Debian 13) puts checks for watchdog(8) here. Each run starts Python.
		if strings.HasPrefix(name, "fence_") {
			continue
		}
		if ext := path.Ext(name); len(ext) >= 4 && strings.EqualFold(ext[:4], ".rpm") {
			out(Message{Kind: KindStderr, Text: fmt.Sprintf("Warning: Ignoring %s: Bad extension %s", file, ext)})
			continue
		}
		out(Message{Text: "Loading resource rule from " + file})
		text := metadata(ctx, fsys, runner, file, nil)
		if len(text) == 0 {
			continue
		}
		r, msgs, err := ParseRule(name, text)
		for _, m := range msgs {
			out(m)
		}
		if err != nil {
			continue
		}
		if m, ok := rules.Add(r); !ok {
			out(m)
		}
	}
	return rules, nil
}

// metadata runs "FILE meta-data". Only the output counts, not the status. It returns
// nothing for an agent that prints too much, or not in time. env is that of platform.Cmd.
func metadata(ctx context.Context, fsys platform.FS, runner platform.Runner, file string, env []string) []byte {
	// haobox need not start itself for each of its agents: on a slow guest, that delayed
	// rgmanager by 20 s.
	if target, err := fsys.Readlink(file); err == nil && path.Base(target) == "haobox" {
		if text, ok := conf.AgentMetadata(path.Base(file)); ok {
			return text
		}
	}
	out := platform.Head{Limit: MetadataSize}
	res, err := runner.Run(ctx, platform.Cmd{
		Path: fsys.Path(file), Args: []string{file, "meta-data"}, Env: env, Stdout: &out, Limit: MetadataLimit,
	})
	complete := err == nil && !res.TimedOut && !out.Dropped()
	if !complete {
		return nil
	}
	return []byte(out.String())
}
