//go:build linux

package configapply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// Each story begins with a running cluster, and ends with a start in which no other node answers.
func TestIsLeftover(t *testing.T) {
	t.Parallel()
	for story, want := range map[string]int{
		"edit boot":                      1,
		"edit stop boot":                 1,
		"edit boot start":                1,
		"edit boot start boot":           1,
		"edit stop":                      2,
		"stop edit boot":                 2,
		"edit stop edit boot":            3,
		"edit boot start edit":           3,
		"edit boot start run stop":       2,
		"edit boot start edit boot":      3,
		"edit boot choose":               2,
		"stop edit boot start edit boot": 3,
	} {
		n, version := &Node{Env: platformtest.NewEnv(t).Env}, 0
		start := func() *config.Config {
			conf, err := n.loadOwn()
			if err == nil && n.isLeftover(conf) {
				conf, err = n.loadLast()
			}
			if err == nil {
				err = n.saveRunning(nil, conf)
			}
			if err != nil {
				t.Fatalf("%s: %v", story, err)
			}
			return conf
		}
		steps := map[string]func() error{
			"edit": func() error {
				version++
				return n.write(config.Path, fmt.Appendf(nil, `<cluster name="c" config_version="%d"><clusternodes>`+
					`<clusternode name="n1" nodeid="1"/></clusternodes></cluster>`, version), 0o600)
			},
			"boot": func() error {
				_ = n.Env.FS.Remove(leftoverPath) // Only some stories have it.
				return n.Env.FS.Remove(config.RunningPath)
			},
			"start":  func() error { start(); return nil },
			"choose": func() error { return n.Choose(Choice{From: "n1"}) },
			"run":    n.NoteRunning,
			"stop":   n.NoteStopped,
		}
		for step := range strings.FieldsSeq("edit start run " + story) {
			if err := steps[step](); err != nil {
				t.Fatalf("%s: %s: %v", story, step, err)
			}
		}
		if got := start().Version; got != want {
			t.Errorf("%s: it starts with version %d, want %d", story, got, want)
		}
	}
}
