package luci

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/luci/access"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// version is a cluster.conf that luci has written or seen. User is empty for the latter.
type version struct {
	Time  time.Time `json:"time"`
	User  string    `json:"user,omitempty"`
	Title string    `json:"title,omitempty"`
	Text  string    `json:"text"`
}

// maxVersions are kept for each cluster.
const maxVersions = 50

func (c *cluster) versionsFolder() string { return "versions/" + url.PathEscape(c.name) + ".d" }

// versions returns the numbers of the kept versions, lowest first.
func (c *cluster) versions() (numbers []int) {
	for _, name := range c.s.stored(c.versionsFolder()) {
		if n, err := strconv.Atoi(name); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// nextVersion is a number that no file has had, not even on a node that is down now.
func (c *cluster) nextVersion(base *xmldoc.Document) int {
	return slices.Max(append(c.versions(), versionOf(base))) + 1
}

func (c *cluster) version(n int) (v version, doc *xmldoc.Document, err error) {
	err = c.s.load(c.versionsFolder(), strconv.Itoa(n), &v)
	if err == nil {
		doc, err = config.Parse("cluster.conf", []byte(v.Text))
	}
	if err == nil {
		err = checkSize(doc) // an older luci may have kept it
	}
	return v, doc, err
}

// lastKnown is what pages show until a node answers.
func (c *cluster) lastKnown() *xmldoc.Document {
	for _, n := range slices.Backward(c.versions()) {
		if _, doc, err := c.version(n); err == nil {
			return doc
		}
	}
	root := xmldoc.NewElement("cluster", "name", c.name)
	nodes := root.Append(xmldoc.NewElement("clusternodes"))
	for _, n := range c.record.Nodes {
		nodes.Append(xmldoc.NewElement("clusternode", "name", n.Name))
	}
	return xmldoc.New("cluster.conf", root)
}

// saveVersion adds a version to the history, unless it is there.
func (c *cluster) saveVersion(conf *config.Config, v version) error {
	if _, old, err := c.version(conf.Version); c.ctx.Err() != nil ||
		err == nil && bytes.Equal(config.Dump(old), config.Dump(conf.Doc)) {
		return nil
	}
	v.Time, v.Text = c.s.now(), string(conf.Doc.Bytes())
	return errors.Join(c.s.save(c.versionsFolder(), strconv.Itoa(conf.Version), v), c.prune(c.versionsThatFit()))
}

// prune removes all but the newest versions.
func (c *cluster) prune(keep int) (err error) {
	all := c.versions()
	for _, n := range all[:max(0, len(all)-keep)] {
		err = errors.Join(err, c.s.Env.FS.Remove(c.s.file(c.versionsFolder(), strconv.Itoa(n))))
	}
	return err
}

func (r *request) versionsPage() error {
	table := &card{Head: []string{"Version", "Time", "User", "Change"}}
	for _, n := range slices.Backward(r.c.versions()) {
		var v version
		if err := r.s.load(r.c.versionsFolder(), strconv.Itoa(n), &v); err != nil {
			v.Title = sentence(err)
		}
		link := r.link("versions", strconv.Itoa(n))
		link.Text = "Version " + link.Text
		table.add(link, cell{Text: timestamp(v.Time)}, cell{Text: v.User},
			cell{Text: cmp.Or(v.Title, "Made outside this luci")})
	}
	return r.show(
		&page{Title: "History", Lead: fmt.Sprintf("luci keeps up to %d versions of cluster.conf.", maxVersions),
			Notices: r.state.refusal(), Buttons: r.fileButtons(),
			Tab: r.configureTab(), Sub: r.configureTabs("versions"), Cards: []*card{table}})
}

func (r *request) versionPage() error {
	n, _ := strconv.Atoi(r.PathValue("name"))
	v, doc, err := r.c.version(n)
	if err != nil {
		return errNotFound
	}
	p := &page{
		Title: fmt.Sprint("Version ", n), Lead: v.Title, Tab: r.configureTab(), Sub: r.configureTabs("versions"),
	}
	if n != r.state.conf.Version {
		p.Buttons = r.ifPermitted(access.Configure, button{Label: "Restore This Version", Post: r.URL.EscapedPath()})
	}
	all := r.c.versions()
	if i := slices.Index(all, n); i > 0 {
		if _, old, err := r.c.version(all[i-1]); err == nil {
			p.Cards = append(p.Cards,
				&card{Title: fmt.Sprint("Changes Since Version ", all[i-1]), Lines: difference(old, doc)})
		}
	}
	lines := confchange.Listing(config.RedactorOf(doc, r.state.conf.Doc), doc.Root, "")
	p.Cards = append(p.Cards, &card{Title: "cluster.conf", Help: "Without passwords and comments.", Lines: lines})
	return r.show(p)
}

func (r *request) restoreVersion() error {
	n, _ := strconv.Atoi(r.PathValue("name"))
	v, _, err := r.c.version(n)
	if err != nil {
		return errNotFound
	}
	if len(r.pending()) > 0 {
		return errors.New("restoring would replace your pending changes; apply or discard them first")
	}
	if err := r.queue(change{Title: fmt.Sprint("Restore version ", n), Restore: v.Text}); err != nil {
		return err
	}
	return r.redirect(r.url("review"))
}
