//go:build linux

package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ccssync"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/platform"
)

// ForMember is --for-member: it checks or writes the cluster.conf on standard input.
func ForMember(ctx context.Context, env platform.Env, topic string) error {
	text, err := io.ReadAll(io.LimitReader(env.Stdin, ricci.MaxMessage))
	if err != nil {
		return fmt.Errorf("read cluster.conf from standard input: %w", err)
	}
	m := machine{env}
	var o ccssync.Outcome
	doc, err := config.Parse("cluster.conf", text)
	switch {
	case err != nil:
	case topic == ccssync.CheckTopic:
		o.Plan, err = m.Change(ctx, doc)
	case topic == ccssync.SetTopic:
		err = (&server.Worker{Env: env, Hold: m.hold, Check: m.check, Node: m}).Take(ctx, doc)
	default:
		return fmt.Errorf("--for-member is %q: it must be %s or %s", topic, ccssync.CheckTopic, ccssync.SetTopic)
	}
	if err != nil {
		o.Error = err.Error()
	}
	return json.NewEncoder(env.Stdout).Encode(o)
}
