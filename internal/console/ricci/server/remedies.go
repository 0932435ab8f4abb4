// This file has the functions that end problems (docs/problems.md), and the support report.

package server

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"time"

	"github.com/haobox/haobox/internal/admin/report"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// slowLimit bounds a function that waits for other machines, or for many programs. Our choice.
const slowLimit = 10 * time.Minute

// remedyFunctions are those of this file. A person's word holds for the moment in which it was given,
// so a function that passes it on is not run again after a restart.
func remedyFunctions() []function {
	const m = client.Module
	return []function{
		{m, "join_fence_domain", idempotent, shortLimit, (*Worker).joinFenceDomain},
		{m, "restart_daemons", atMostOnce, shortLimit, (*Worker).restartDaemons},
		{m, "restore_conf", idempotent, shortLimit, (*Worker).restoreConf},
		{m, "resource_defaults", readOnly, shortLimit, (*Worker).resourceDefaults},
		{m, "get_report", readOnly, slowLimit, (*Worker).makeReport},
		{m, "report_part", readOnly, shortLimit, (*Worker).reportPart},
	}
}

// joinFenceDomain starts fenced if it does not run, and has it join.
func (w *Worker) joinFenceDomain(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	if err := w.systemctl(ctx, "start", "haobox-fenced.service"); err != nil {
		return nil, err
	}
	return nil, w.daemons(rgmanagerLimit).JoinFenceDomain(ctx)
}

// restartDaemons does not wait, because the unit also restarts this process.
func (w *Worker) restartDaemons(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	return nil, w.systemctl(ctx, "start", "--no-block", "haobox-restart.service")
}

// restoreConf replaces this node's cluster.conf by the one that it runs with. Store keeps the old file.
func (w *Worker) restoreConf(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	release, err := w.LockConfig(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	running, err := config.Load(w.Env.FS, config.RunningPath)
	if err != nil {
		return nil, fmt.Errorf("read the active configuration: %w", err)
	}
	return nil, w.Rollout.Store(ctx, running.Doc, rollout.StoreOptions{})
}

func (w *Worker) resourceDefaults(context.Context, ricci.Vars) (ricci.Vars, error) {
	return asJSON(resource.FindDefaults(w.Env.FS))
}

// reportFile is the latest support report. It is in the queue's folder, which only root can read.
func (w *Worker) reportFile() string { return path.Join(w.Dir, "report.tar.gz") }

// makeReport replaces the support report. A client fetches it in parts, because it may be larger than an answer.
func (w *Worker) makeReport(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	if !w.reporting.TryLock() {
		return nil, errors.New("this node is making a report for somebody else; try again in a minute")
	}
	defer w.reporting.Unlock()
	w.reportID = ""
	if err := w.Env.FS.Remove(w.reportFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	env := w.Env
	env.Stderr = io.Discard
	if err := report.Write(ctx, env, w.reportFile()); err != nil {
		return nil, asCommand("haobox report", err)
	}
	info, err := w.Env.FS.Stat(w.reportFile())
	if err != nil {
		return nil, err
	}
	w.reportID = rand.Text()
	return ricci.Vars{ricci.String("id", w.reportID), ricci.Int("size", int(info.Size()))}, nil
}

// reportPart returns the bytes of a report from "offset" on. It removes the file with the last part.
func (w *Worker) reportPart(_ context.Context, in ricci.Vars) (ricci.Vars, error) {
	const partSize = 512 << 10 // bytes; ours, well below what a client takes in one answer
	w.reporting.Lock()
	defer w.reporting.Unlock()
	if w.reportID == "" || in.String("id") != w.reportID {
		return nil, errors.New("somebody else has asked for a newer report; try again")
	}
	f, err := w.Env.FS.Open(w.reportFile())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	offset, _ := in.Int("offset")
	if _, err := io.CopyN(io.Discard, f, int64(offset)); err != nil {
		return nil, missingError("offset")
	}
	part, err := io.ReadAll(io.LimitReader(f, partSize+1))
	if err == nil && len(part) <= partSize {
		w.reportID, err = "", w.Env.FS.Remove(w.reportFile())
	}
	return ricci.Vars{ricci.String("part", base64.StdEncoding.EncodeToString(part[:min(len(part), partSize)]))}, err
}
