package api

import "context"

// DiskStatus returns the state of the quorum disk as this node sees it.
func (c Client) DiskStatus(ctx context.Context) (DiskStatus, error) {
	return get[DiskStatus](ctx, c, Qdiskd, "/v1/status")
}

// ToggleDiskDebug switches qdiskd's debug lines on or off, and reports whether they are on then.
func (c Client) ToggleDiskDebug(ctx context.Context) (on bool, err error) {
	out, err := post[DiskDebug](ctx, c, Qdiskd, "/v1/debug", nil)
	return out.Debug, err
}

// FenceByDisk fences a node through the quorum disk and its watchdog. It returns when the node is off, which takes
// longer than the default Client.Limit, so the caller must raise that.
func (c Client) FenceByDisk(ctx context.Context, node string) error {
	return send(ctx, c, Qdiskd, "/v1/fence", DiskFence{Node: node})
}

// CheckFenceByDisk returns nil if a node is a member that FenceByDisk could fence. The status 503 means that a qdiskd
// may still be starting.
func (c Client) CheckFenceByDisk(ctx context.Context, node string) error {
	return send(ctx, c, Qdiskd, "/v1/fence/check", DiskFence{Node: node})
}
