package resource

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/conf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// AgentDir is where rgmanager looks for resource agents.
	AgentDir = "/usr/share/cluster"
	// MetadataLimit is the longest time an agent gets to print its metadata. Our choice: a shell agent needs about 20
	// ms, and the rgmanager of RHEL 6 waits forever.
	MetadataLimit = 10 * time.Second
)

// LoadRules asks every agent in dir for its metadata, in the order of the directory, and returns the rules, which
// describe the resource types. It skips agents without usable metadata. out gets the messages for the user, and may be
// nil. The only error is that dir cannot be read.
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
		// The package fence-agents of Debian 13 puts checks for watchdog(8) here. They are not resource agents, and
		// running each would start Python.
		if strings.HasPrefix(name, "fence_") {
			continue
		}
		// rpm leaves copies such as ip.sh.rpmsave and ip.sh.rpmnew behind.
		const rpm = ".rpm"
		ext := path.Ext(name)
		if len(ext) >= len(rpm) && strings.EqualFold(ext[:len(rpm)], rpm) {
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
// nothing for an agent that prints too much, or not in time. env is its environment, as in platform.Cmd.
func metadata(ctx context.Context, fsys platform.FS, runner platform.Runner, file string, env []string) []byte {
	// The built-in agents are links to haobox. Their metadata is compiled in, which saves a process for each: about 20
	// s in all on a slow guest.
	if target, err := fsys.Readlink(file); err == nil && path.Base(target) == "haobox" {
		if text, ok := conf.AgentMetadata(path.Base(file)); ok {
			return text
		}
	}
	out := platform.Head{Limit: sizelimit.Metadata.Max()}
	res, err := runner.Run(ctx, platform.Cmd{
		Path: fsys.Path(file), Args: []string{file, "meta-data"}, Env: env, Stdout: &out, Limit: MetadataLimit,
	})
	complete := err == nil && !res.TimedOut && !out.Dropped()
	if !complete {
		return nil
	}
	return []byte(out.String())
}
