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
