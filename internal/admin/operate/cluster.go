package operate

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/admin/why"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Cluster is a running cluster, as one of its nodes or a console offers it to an administrator.
type Cluster interface {
	// Status returns the nodes and services as rgmanager knows them.
	Status(ctx context.Context) (*api.Status, error)
	// Page returns the judged state of the whole cluster, which "haobox status" shows.
	Page(ctx context.Context) (*health.Page, error)
	// Why says why a service is where it is, or what has happened to a node.
	Why(ctx context.Context, subject string) (why.Explanation, error)
	// Predict returns what would happen after an event, such as "kill n1". It changes nothing.
	Predict(ctx context.Context, event string) (api.Plan, error)
	// Disarm suspends fencing and recovery, or with 0 seconds ends that. unsaved says why the decision may not
	// outlive a restart.
	Disarm(ctx context.Context, d api.Disarm) (unsaved []string, err error)
	// Request has rgmanager act on a service, and waits for its answer. A start succeeds only if the service serves.
	Request(ctx context.Context, r api.Request) (api.Answer, error)
	// Promote makes a node eligible for a service with <promote>, starts the service there, and waits for the answer.
	Promote(ctx context.Context, p api.Promote) (api.Answer, error)
	// Proofs returns for each node how far it is proven that it can be fenced.
	Proofs(ctx context.Context) ([]api.ProofStatus, error)
	// ProveFencing asks the fence devices now about a node, or with "" about all, and returns Proofs. insist sends a
	// password however often it was refused.
	ProveFencing(ctx context.Context, node string, insist bool) ([]api.ProofStatus, error)
	// ConfirmOff gives a person's word that a node is off whose fencing the cluster waits for.
	ConfirmOff(ctx context.Context, node string) error
	// Config returns the cluster.conf that is in force. The caller may edit it.
	Config(ctx context.Context) (*xmldoc.Document, error)
	// Apply gives doc the next version, and brings it into force on all members. It returns ErrOutdated if the
	// version in force is not o.Base.
	Apply(ctx context.Context, doc *xmldoc.Document, o api.ApplyOptions) (api.Change, error)
	// History returns the configurations that have been in force and are still kept, the newest first.
	History(ctx context.Context) ([]api.Revision, error)
	// Revision returns the cluster.conf of a version that History has.
	Revision(ctx context.Context, version int) (*xmldoc.Document, error)
}

// ErrOutdated means that somebody else has changed the configuration since it was read.
var ErrOutdated = rollout.ErrOutdated

// changeAttempts is how often Change edits again because somebody else was faster. Each time somebody wins, so
// this many people can change things at once. Our choice: one on each node of the largest cluster.
const changeAttempts = 32

// Change edits the configuration that is in force, and applies the result. If somebody else was faster, it calls
// edit again on their configuration, so that neither change is lost. It sets o.Base itself.
func Change(
	ctx context.Context, c Cluster, o api.ApplyOptions, edit func(*xmldoc.Document) error,
) (api.Change, error) {
	for attempt := 1; ; attempt++ {
		doc, err := c.Config(ctx)
		if err != nil {
			return api.Change{}, err
		}
		o.Base = config.VersionOf(doc)
		err = edit(doc)
		if err != nil {
			return api.Change{}, err
		}
		change, err := c.Apply(ctx, doc, o)
		if !errors.Is(err, ErrOutdated) || attempt == changeAttempts {
			return change, err
		}
	}
}
