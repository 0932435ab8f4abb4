package agent

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/internal/corosyncconf"
	"github.com/haobox/haobox/internal/ricci"
	"github.com/haobox/haobox/internal/secrets"
	"github.com/haobox/haobox/platform"
)

// inviteDir has a file for each invitation, named by the hash of its secret: who
// reads it cannot join.
const inviteDir = QueueDir + "/invitations"

// invitation is such a file.
type invitation struct {
	Node  string    `json:"node"`
	Until time.Time `json:"until"`
}

func inviteFile(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return inviteDir + "/" + hex.EncodeToString(sum[:])
}

// Invite makes an invitation for a node, valid for a time.
func Invite(env platform.Env, node string, valid time.Duration) (ricci.Invitation, error) {
	var none ricci.Invitation
	text, err := env.FS.ReadFile(CertDir + "/cacert.pem")
	block, _ := pem.Decode(text)
	if errors.Is(err, fs.ErrNotExist) {
		return none, errors.New("ricci has never run on this node: start it with \"systemctl enable --now haobox-ricci\"")
	} else if err != nil {
		return none, err
	} else if block == nil {
		return none, fmt.Errorf("%s/cacert.pem is not a certificate", CertDir)
	}
	i := ricci.NewInvitation(block.Bytes, rand.Text())
	file, err := json.Marshal(invitation{Node: node, Until: env.Clock.Now().Add(valid)})
	if err == nil {
		err = env.FS.MkdirAll(inviteDir, 0o700)
	}
	if err == nil {
		err = env.FS.WriteFile(inviteFile(i.Secret), file, 0o600)
	}
	return i, err
}

// join answers the secret of an invitation with what a node needs to join, once.
func (w *Worker) join(_ context.Context, secret string) *ricci.Answer {
	w.mu.Lock() // of two that come at a time, one gets it
	defer w.mu.Unlock()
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
	if !w.Env.Clock.Now().Before(i.Until) {
		w.Log.Warnf("the invitation of node %s came too late", i.Node)
		_ = w.Env.FS.Remove(name)
		return &ricci.Answer{Code: ricci.AuthenticationFailed}
	}
	conf, err := w.conf()
	var vars ricci.Vars
	if err == nil {
		vars = append(vars, ricci.String("node", i.Node), ricci.XML("cluster.conf", conf.Doc.Root))
		file, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		var key []byte
		if key, err = w.Env.FS.ReadFile(file); err == nil {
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
	return &ricci.Answer{Batch: &ricci.Batch{ID: 1, Modules: []ricci.Module{{Name: "cluster", Responses: []ricci.Response{r}}}}}
}
