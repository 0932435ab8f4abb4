package edit

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// metadataLimit is the time limit for a fence agent that is asked for its options. Our choice: Python needs a second
// to start on a busy machine.
const metadataLimit = 10 * time.Second

// notAgents are commands that are named like fence agents.
var notAgents = [...]string{"fence_ack_manual", "fence_check", "fence_domain", "fence_history", "fence_node",
	"fence_tool", "fence_virtd", "fence_kdump_send"}

// InstalledFenceAgents returns the files of the fence agents that fenced would
// find, by their names in cluster.conf. If several files have the same such name, the first in the search path wins.
func InstalledFenceAgents(env platform.Env) map[string]string {
	files := map[string]string{}
	for _, dir := range append(strings.Split(env.Getenv("PATH"), ":"), "/usr/sbin", "/sbin") {
		list, _ := env.FS.ReadDir(dir) // PATH may name folders that do not exist
		for _, f := range list {
			// Some of haobox's own agents are installed under another name than the usual one, which cluster.conf has.
			name := config.UsualAgentName(f.Name())
			isAgent := strings.HasPrefix(name, "fence_") && !slices.Contains(notAgents[:], name)
			if isAgent && files[name] == "" {
				files[name] = path.Join(dir, f.Name())
			}
		}
	}
	return files
}

// AskFenceAgent runs a fence agent for its metadata.
func AskFenceAgent(ctx context.Context, env platform.Env, file string) (Agent, error) {
	var text bytes.Buffer
	res, err := env.Runner.Run(ctx,
		platform.Cmd{
			Path: env.FS.Path(file), Args: []string{file, "-o", "metadata"}, Stdout: &text, Limit: metadataLimit,
		})
	if err == nil && !res.OK() {
		err = fmt.Errorf("exit status %d", res.ExitCode)
	}
	if err != nil {
		return Agent{}, fmt.Errorf("ask %s for its metadata: %w", file, err)
	}
	return FenceAgent(config.UsualAgentName(path.Base(file)), text.Bytes())
}
