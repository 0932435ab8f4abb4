// This file limits the requests to z/VM's directory manager, which may sleep for minutes before it answers. SMAPI has
// only a few workers, and a request occupies one until the directory manager answers, even if the client has given up.
// Repeated requests could occupy all workers, and then no guest could be fenced.
//
// So the agents of a machine take turns for each server. A symbolic link is the lock, and its target is the time at
// which the request was sent. An agent that gives up leaves the link behind until it expires.

package zvm

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"path"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

const (
	// directoryLink begins the name of the link, and the address of the server follows. device.directoryLink is either
	// this or monitorLink.
	directoryLink = "/run/haobox/smapi-directory-"
	// monitorLink takes its place for the action monitor, which must not use up the turn of a fencing.
	monitorLink = directoryLink + "monitor-"
	// directorySleep is how long a request that was given up counts as open. DirMaint sleeps for two minutes by
	// default (Red Hat's article 1543363).
	directorySleep = 150 * time.Second
	// directoryPoll is how often an agent looks whether the request of another one has ended. Ours.
	directoryPoll = 50 * time.Millisecond
)

// errDirectoryAsleep means that a request was not sent, because an earlier one still has a worker.
var errDirectoryAsleep = errors.New("not sent, because the directory manager has not answered an earlier request")

// exchange sends a request to a member, which is one of the z/VM systems of the device. A request for the directory
// manager first waits for its turn.
func (d *device) exchange(
	ctx context.Context, client *smapi.Client, member int, req smapi.Request,
) (smapi.Response, error) {
	function, _ := smapi.LookupFunction(req.Function) // An unknown function is sent at once.
	if !function.Directory {
		return client.Do(ctx, req)
	}
	link := d.directoryLink + url.PathEscape(d.names[member])
	err := d.awaitDirectory(ctx, link, client.ExchangeLimit)
	if err != nil {
		return smapi.Response{}, &smapi.TransportError{Function: req.Function, Kind: smapi.ErrLost, Err: err}
	}
	resp, err := client.Do(ctx, req)
	gaveUp := errors.Is(err, smapi.ErrTimeout) || ctx.Err() != nil
	// ErrLost means that the request was sent, so it may still occupy a worker.
	abandoned := gaveUp && errors.Is(err, smapi.ErrLost)
	if !abandoned {
		_ = d.fs.Remove(link) // If it stays, it expires.
	}
	return resp, err
}

// awaitDirectory takes the lock by making the link. It waits for an earlier request until that is older than limit,
// and then fails. The lock only limits the load, so it need not be strict. An agent that cannot make or remove the
// link, such as one without root, goes on without it. Two agents that find an expired link may both go on.
func (d *device) awaitDirectory(ctx context.Context, link string, limit time.Duration) error {
	_ = d.fs.MkdirAll(path.Dir(link), 0o755) // If this fails, so does Symlink.
	for {
		now := d.clock.Now()
		err := d.fs.Symlink(now.Format(time.RFC3339Nano), link)
		if !errors.Is(err, fs.ErrExist) {
			return nil
		}
		text, _ := d.fs.Readlink(link) // A link that is gone or damaged counts as expired.
		sent, _ := time.Parse(time.RFC3339Nano, text)
		switch age := now.Sub(sent).Abs(); { // The clock may have been set back.
		case age >= directorySleep:
			err = d.fs.Remove(link)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil
			}
		case age >= limit:
			return errDirectoryAsleep
		default:
			if d.clock.Sleep(ctx, directoryPoll) != nil {
				return errDirectoryAsleep
			}
		}
	}
}
