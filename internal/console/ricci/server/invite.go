package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// inviteDir has a file for each invitation, named by the hash of its secret: who
// reads it cannot join.
const inviteDir = QueueDir + "/invitations"

// Guest is a node that is invited.
type Guest struct {
	Node string `json:"node"`
	// By is the user who invites it.
	By string `json:"by"`
	// From are the addresses from which it may come. Without any, it may come from anywhere.
	From []string `json:"from,omitempty"`
}

// invitation is such a file.
type invitation struct {
	Guest
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	// Version is the last version of the cluster.conf of Cluster that is known to have the node.
	Cluster string `json:"cluster"`
	Version int    `json:"version"`
	// Written is the time of that file.
	Written time.Time `json:"written"`
}

// fits reports whether the node has been in cluster.conf ever since. It may have been
// out in a version that was skipped, or before an old file was put back.
func (i invitation) fits(conf *config.Config, written time.Time) bool {
	same := conf.Version == i.Version && written.Equal(i.Written)
	return conf.Name == i.Cluster && conf.Node(i.Node) != nil && (same || conf.Version == i.Version+1)
}

// confWritten returns the time of cluster.conf, or zero.
func confWritten(files platform.FS) time.Time {
	if info, err := files.Stat(config.Path); err == nil {
		return info.ModTime()
	}
	return time.Time{}
}

func (i invitation) trust(id string) trust.Trust {
	return trust.Trust{ID: id, Kind: trust.Invitation, Name: "node " + i.Node, Machine: i.Node, From: i.From,
		By:    "invitation of " + i.By,
		Since: i.Since, Until: i.Until}
}

func inviteFile(secret string) string { return inviteDir + "/" + trust.ID([]byte(secret)) }

// readInvitations returns those that can be read, by their ID.
func readInvitations(files platform.FS) (map[string]invitation, error) {
	list, err := files.ReadDir(inviteDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	all := map[string]invitation{}
	for _, f := range list {
		var i invitation
		if trust.IsID(f.Name()) && load(files, inviteDir+"/"+f.Name(), &i) == nil {
			all[f.Name()] = i
		}
	}
	return all, err
}

// invitationsMu keeps an invitation that is used during FollowInvitations from coming back.
var invitationsMu sync.Mutex

// FollowInvitations takes the invitations along to a new cluster.conf, or removes them. before is
// the time of the old file. If that fails, they end with the next version.
func FollowInvitations(files platform.FS, conf *config.Config, before time.Time) {
	invitationsMu.Lock()
	defer invitationsMu.Unlock()
	all, _ := readInvitations(files)
	for id, i := range all {
		if !i.fits(conf, before) {
			_ = files.Remove(inviteDir + "/" + id)
			continue
		}
		i.Version, i.Written = conf.Version, confWritten(files)
		_ = save(files, inviteDir+"/"+id, i, 0o600)
	}
}

// Invite makes an invitation for a node of conf, valid for a time.
func Invite(env platform.Env, conf *config.Config, guest Guest, valid time.Duration) (ricci.Invitation, error) {
	var none ricci.Invitation
	text, err := env.FS.ReadFile(CertDir + "/cacert.pem")
	block, _ := pem.Decode(text)
	if errors.Is(err, fs.ErrNotExist) {
		return none,
			errors.New("ricci has never run on this node: start it with \"systemctl enable --now haobox-ricci\"")
	} else if err != nil {
		return none, err
	} else if block == nil {
		return none, fmt.Errorf("%s/cacert.pem is not a certificate", CertDir)
	}
	i := ricci.NewInvitation(block.Bytes, rand.Text())
	now := env.Clock.Now()
	err = cmp.Or(env.FS.MkdirAll(path.Dir(QueueDir), 0o755), env.FS.MkdirAll(inviteDir, 0o700))
	if err == nil {
		err = save(env.FS, inviteFile(i.Secret),
			invitation{guest, now, now.Add(valid), conf.Name, conf.Version, confWritten(env.FS)}, 0o600)
	}
	return i, err
}

// join answers the secret of an invitation with what a node needs to join, once.
func (w *Worker) join(_ context.Context, secret, from string) *ricci.Answer {
	invitationsMu.Lock() // of two that come at a time, one gets it
	defer invitationsMu.Unlock()
	name := inviteFile(secret)
	text, err := w.Env.FS.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return &ricci.Answer{Code: ricci.AuthenticationFailed}
	}
	var i invitation
	if err == nil {
		err = json.Unmarshal(text, &i)
	}
	if err != nil {
		w.Log.Warnf("cannot read an invitation: %v", err)
		return &ricci.Answer{Code: ricci.InternalError}
	}
	conf, err := w.conf()
	_, valid := w.clients().applyRevocation(i.trust(path.Base(name)), w.Env.Clock.Now())
	if !valid || err == nil && !i.fits(conf, confWritten(w.Env.FS)) {
		w.Log.Warnf("the invitation of node %s is too old, was revoked, or is not for this cluster.conf", i.Node)
		_ = w.Env.FS.Remove(name)
		return &ricci.Answer{Code: ricci.AuthenticationFailed}
	}
	if len(i.From) > 0 && !slices.Contains(i.From, from) {
		w.Log.Warnf("the invitation of node %s came from %s, which is not that node", i.Node, from)
		r := failure(ricci.Call{Function: ricci.Join}, fmt.Errorf("this token is for node %s, but it came from %s: "+
			"go to the right machine, or behind NAT invite again with --from %[2]s", i.Node, from))
		r.Vars = append(r.Vars, ricci.Strings("from", i.From...))
		return joinAnswer(r)
	}
	var vars ricci.Vars
	if err == nil {
		vars = append(vars, ricci.String("node", i.Node), ricci.XML("cluster.conf", conf.Doc.Root))
		file, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		var key []byte
		key, err = w.Env.FS.ReadFile(file)
		if err == nil {
			vars = append(vars, ricci.String("key", base64.StdEncoding.EncodeToString(key)))
		} else if errors.Is(err, fs.ErrNotExist) {
			err = nil // a cluster without a key of its own
		}
	}
	if err == nil {
		var all secrets.All
		all, err = secrets.Load(w.Env.FS)
		text, _ := json.Marshal(all) // strings and numbers
		vars = append(vars, ricci.String("secrets", string(text)))
	}
	if err == nil {
		err = w.Env.FS.Remove(name) // and not before: who got nothing may try again
	}
	r := ricci.Response{Function: ricci.Join, Vars: append(vars, ricci.Bool("success", true))}
	if err == nil {
		w.Log.Infof("node %s got what it needs to join by its invitation", i.Node)
	} else {
		w.Log.Warnf("node %s has an invitation, but got nothing: %v", i.Node, err)
		r = failure(ricci.Call{Function: ricci.Join}, err)
	}
	return joinAnswer(r)
}

func joinAnswer(r ricci.Response) *ricci.Answer {
	return &ricci.Answer{
		Batch: &ricci.Batch{ID: 1, Modules: []ricci.Module{{Name: "cluster", Responses: []ricci.Response{r}}}},
	}
}

// Addresses returns the addresses of those names that have some, in the form in which ricci notes a client's.
func Addresses(ctx context.Context, runner platform.Runner, names ...string) (all []string) {
	for _, name := range names {
		found, _ := host.Addresses(ctx, runner, name) // A name without an answer has no address.
		for _, a := range found {
			all = append(all, a.Unmap().WithZone("").String())
		}
	}
	return all
}
