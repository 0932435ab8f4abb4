package client

import (
	"context"
	"errors"
	"io"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/internal/util/rpc"
)

// maxReport bounds a support report, in bytes. Our choice: a report has up to 8 MiB of each log before it is packed.
const maxReport = 256 << 20

// Report has the node make the archive of "haobox cluster report". When that is ready, it calls open with the size,
// and copies the archive to the writer that it gets.
func (c *Client) Report(ctx context.Context, open func(size int) io.Writer) error {
	made, err := nodeview.MakeReport.Call(ctx, c, rpc.None{})
	if err != nil {
		return err
	}
	size := made.Size
	// The node is not trusted, so neither the size that it announces nor the parts that it sends are taken on faith.
	if size < 1 || size > maxReport {
		return c.withAddress(tooLarge(maxReport))
	}
	to := open(size)
	for offset := 0; offset < size; {
		part, err := Ask(ctx, c, nodeview.ReadReport, nodeview.ReportQuery{ID: made.ID, Offset: offset})
		if err != nil {
			return err
		}
		if len(part.Data) == 0 || len(part.Data) > size-offset {
			return c.withAddress(errors.New("it has sent a damaged part of the report"))
		}
		if _, err := to.Write(part.Data); err != nil {
			return err
		}
		offset += len(part.Data)
	}
	return nil
}
