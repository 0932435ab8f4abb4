package client

import (
	"context"
	"encoding/base64"
	"errors"
	"io"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func daemonNamed(name string) ricci.Var {
	return ricci.Elements("services", xmldoc.NewElement("service", "name", name))
}

// StartDaemon starts one of Client.Daemons.
func StartDaemon(name string) Step {
	return step("starting "+name, "service", "start", daemonNamed(name))
}

// RestartDaemon restarts one of Client.Daemons, or starts it.
func RestartDaemon(name string) Step {
	return step("restarting "+name, "service", "restart", daemonNamed(name))
}

// JoinFenceDomain starts fenced if it does not run, and has it join the fence domain.
func JoinFenceDomain() Step { return step("joining the fence domain", Module, "join_fence_domain") }

// RestartDaemons begins the restart of all daemons after an update. Services keep running.
func RestartDaemons() Step { return step("restarting the daemons", Module, "restart_daemons") }

// RestoreConfig replaces the node's cluster.conf by the one that it runs with.
func RestoreConfig() Step { return step("restoring cluster.conf", Module, "restore_conf") }

// ResourceDefaults returns where the node's distribution keeps the files of servers.
func (c *Client) ResourceDefaults(ctx context.Context) (d resource.Defaults, err error) {
	err = c.askJSON(ctx, &d, "resource_defaults")
	return d, err
}

// maxReport bounds a support report, in bytes. Ours: a report has up to 8 MiB of each log before it is packed.
const maxReport = 256 << 20

// Report has the node make the archive of "haobox report". When that is ready, it calls open with the size, and
// copies the archive to the writer that it gets.
func (c *Client) Report(ctx context.Context, open func(size int) io.Writer) error {
	made, err := c.call(ctx, runLimit, ricci.Run(Module, "get_report"))
	if err != nil {
		return err
	}
	size, _ := made.Int("size")
	if size < 1 || size > maxReport {
		return c.withAddress(tooLarge(maxReport))
	}
	for to, offset := open(size), 0; offset < size; {
		vars, err := c.ask(ctx, Module, "report_part",
			ricci.String("id", made.String("id")), ricci.Int("offset", offset))
		if err != nil {
			return err
		}
		part, err := base64.StdEncoding.DecodeString(vars.String("part"))
		if err != nil || len(part) == 0 || len(part) > size-offset {
			return c.withAddress(errors.New("it has sent a damaged part of the report"))
		}
		if _, err := to.Write(part); err != nil {
			return err
		}
		offset += len(part)
	}
	return nil
}
