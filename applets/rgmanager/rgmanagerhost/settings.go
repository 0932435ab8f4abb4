//go:build linux

package rgmanagerhost

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

// This file saves the settings that must survive a reboot, such as which services are disabled or frozen. A disk that
// hangs must not stop the daemon, so a goroutine does each write, and only one runs at a time. The daemon's loop waits
// up to settingsWriteLimit for an urgent write, and not at all for others or after a failure. It tells the core when
// the settings are on the disk.

// settingsWriteLimit is how long the daemon waits for the disk; then the write goes on by
// itself. Our choice: a disk that hangs must not hold up a failover.
const settingsWriteLimit = time.Second

// settingsWriter is the state of writing api.SettingsFile. Only the daemon's loop touches its fields.
type settingsWriter struct {
	pending *state.SavedSettings // what the file should have; nil if it has that
	writing *state.SavedSettings // what is being written; nil unless a write is under way
	written chan error           // gets the result of that write
	lastErr error                // the error of the last write, which the log has reported
	urgent  bool                 // pending has a change that the daemon should wait for
	saved   []state.Setting      // what the file has
}

// loadSettings reads the settings that were saved on this node. It returns none if the file is missing or damaged, or
// belongs to a cluster with another name.
func (h *daemonHost) loadSettings() state.SavedSettings {
	saved, err := state.SettingsFile.Read(h.d.Env.FS)
	if err != nil {
		h.d.Errorf("read %s: %v; only the other nodes know what is disabled, frozen or on standby",
			api.SettingsFile, err)
	}
	if err != nil || saved.Cluster != h.Conf().Name {
		return state.SavedSettings{}
	}
	h.settings.saved = saved.Settings
	return saved
}

// loadAdoptedAttributes reads the node attributes that "haobox config import --adopt" has saved.
func (h *daemonHost) loadAdoptedAttributes() (all []api.Attribute) {
	for _, file := range []string{api.AdoptedAttributesFile, api.AdoptedTransientFile} {
		some, err := statefile.JSON[[]api.Attribute]{Path: file}.Read(h.d.Env.FS)
		if err != nil {
			h.d.Errorf("read %s: %v; adopting the services without these node attributes", file, err)
		}
		all = append(all, some...)
	}
	return all
}

// saveSettings carries out the core's request to save the settings. They replace any that are still pending.
func (h *daemonHost) saveSettings(a executor.SaveSettings) {
	h.settings.pending = &state.SavedSettings{Cluster: h.Conf().Name, Settings: a.Settings, Clock: a.Clock}
	h.settings.urgent = h.settings.urgent || !a.Background
	h.writeSettings()
}

// writeSettings writes the pending settings, unless an earlier write still hangs.
func (h *daemonHost) writeSettings() {
	writer, files := &h.settings, h.d.Env.FS
	h.collectWrite()
	if writer.pending == nil || writer.writing != nil {
		return
	}
	saved, result, urgent := writer.pending, make(chan error, 1), writer.urgent
	writer.writing, writer.written, writer.urgent = saved, result, false
	go func() {
		err := state.SettingsFile.Write(files, *saved)
		result <- err
		// Let the loop collect the result, and write any newer settings. A failure is left to the loop's periodic
		// work, which calls writeSettings too, so that a broken disk causes no busy loop.
		if err == nil {
			h.d.Loop.Post(h.writeSettings)
		}
	}()
	if writer.lastErr != nil || !urgent {
		return
	}
	late, stop := h.d.Env.Clock.After(settingsWriteLimit)
	defer stop()
	select {
	case err := <-result:
		h.settingsWritten(err)
	case <-late:
	}
}

// collectWrite takes the result of a write that nobody has waited for. It does nothing if there is none.
func (h *daemonHost) collectWrite() {
	select {
	case err := <-h.settings.written:
		h.settingsWritten(err)
	default:
	}
}

// settingsWritten takes the result of a write.
func (h *daemonHost) settingsWritten(err error) {
	writer := &h.settings
	written, failedBefore := writer.writing, writer.lastErr != nil
	writer.writing, writer.lastErr = nil, err
	if err != nil {
		if !failedBefore {
			h.d.Errorf("save what is disabled, frozen or on standby: %v; trying again", err)
		}
		return
	}
	if writer.pending == written { // No newer settings have come during the write.
		writer.pending = nil
	}
	writer.saved = written.Settings
	// This comes last, because the core may answer with the next SaveSettings.
	h.Step(executor.SettingsSaved{Settings: writer.saved})
}

// isUnsaved reports whether the settings in force for a subject differ from those in the file, whenever they were
// made. name is that of a service or a node, or "" for the cluster.
func (x *settingsWriter) isUnsaved(name string) bool {
	inForce := func(all []state.Setting) (on []state.Setting) {
		for _, c := range all {
			c.MadeAt = 0 // c is a copy. The time must not count in the comparison.
			if c.Name == name && c.On {
				on = append(on, c)
			}
		}
		return on
	}
	return x.pending != nil && !slices.Equal(inForce(x.pending.Settings), inForce(x.saved))
}

// awaitSaved waits, outside of the loop, until the settings about a subject are on disk, and then returns "".
// Otherwise it returns the warning for api.Answer.Unsaved. It follows a request that the core has answered, so inLoop
// itself can fail only because ctx or the loop has ended.
func (h *daemonHost) awaitSaved(ctx context.Context, name string) string {
	const pollInterval = 100 * time.Millisecond // our choice
	writer := &h.settings
	for waited := range platform.Poll(ctx, h.d.Env.Clock, pollInterval, api.SaveLimit) {
		var unsaved, failed bool
		err := h.inLoop(ctx, func() error {
			h.collectWrite()
			if waited == 0 && writer.lastErr != nil {
				h.writeSettings() // The disk may have been repaired, so the first round tries once more.
			}
			unsaved = writer.isUnsaved(name)
			failed = writer.lastErr != nil && writer.writing == nil
			return writer.lastErr
		})
		switch {
		// The function above may then still be running, so this case must come before those that read its results.
		case ctx.Err() != nil, errors.Is(err, context.Canceled):
			return api.Unsaved(api.SettingsFile, rgmanager.ErrEnded)
		case !unsaved:
			return ""
		case failed:
			return api.Unsaved(api.SettingsFile, err)
		}
	}
	if ctx.Err() != nil {
		return api.Unsaved(api.SettingsFile, rgmanager.ErrEnded)
	}
	return api.Unsaved(api.SettingsFile, api.ErrSlowDisk)
}
