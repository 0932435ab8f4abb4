// This file lets a user download cluster.conf, and upload one as a pending change.

package luci

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/sizelimit"
)

// limitBodies bounds what a request may send. It runs before the login is checked. The larger limit is safe all the
// same, because only uploadPage reads a multipart body, and only for a user who may configure the cluster.
func limitBodies(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limit := sizelimit.LuciForm
		if strings.HasPrefix(r.Header.Get("Content-Type"), "multipart/form-data;") &&
			strings.HasSuffix(r.URL.Path, "/upload") {
			limit = sizelimit.APIBody
		}
		limited := *r // The server needs the original body to see whether it was read to its end.
		limited.Body = limit.Body(r.Body)
		h.ServeHTTP(w, &limited)
	})
}

// fileButtons are at the top of the history.
func (r configPages) fileButtons() []button {
	return append(append(r.buttons.offer("Download", "cluster.conf"),
		r.buttons.offer("Download with Passwords", "cluster-with-passwords.conf")...),
		r.buttons.offer("Upload", "upload")...)
}

// sendConfig sends text as a download. what says in the audit log whether it has the passwords.
func (r configPages) sendConfig(what, text string) error {
	conf := r.scope.state.conf
	if conf.Version == 0 {
		return errors.New("luci has not seen the configuration of this cluster yet")
	}
	r.action = fmt.Sprintf("Download version %d of cluster.conf %s", conf.Version, what)
	if err := r.record(); err != nil {
		return err
	}
	name := fmt.Sprintf("%s-%d.cluster.conf", r.scope.c.name, conf.Version)
	// Once the download has begun, it is too late for an error page. A failure only goes into the audit log.
	_, r.failure = io.WriteString(r.attachment(name, "application/xml", len(text)), text)
	return nil
}

func (r configPages) downloadConfig() error {
	return r.sendConfig("without passwords", r.masks.maskedText(r.scope.state.conf.Doc))
}

func (r configPages) downloadWholeConfig() error {
	return r.sendConfig("with its passwords", string(clusterops.XMLOf(r.scope.state.conf.Doc)))
}

func (r configPages) uploadPage() error {
	s := &section{Fields: []field{{Name: "file", Label: "cluster.conf", Kind: upload,
		Help: "Passwords that a download from this luci has replaced by " + masked + " are restored automatically."}}}
	p := &page{Title: "Upload a Configuration", Tab: "versions",
		Lead: "The file replaces the whole configuration. Nothing changes until you have reviewed and applied it.",
		Form: &form{Sections: []*section{s}, Button: "Upload and Review", Back: r.scope.url("versions"), Files: true}}
	return r.serveForm(p, func() (string, error) {
		name, text, err := r.uploadedFile()
		if err != nil {
			return "", err
		}
		return r.scope.url("review"), r.changes.queueFile(name, text)
	})
}

// queueFile makes a whole cluster.conf the user's pending change, which waits for the review and Apply. It first puts
// back the passwords that a download has masked.
func (r configChanges) queueFile(name, text string) error {
	if len(r.pending()) > 0 {
		return errors.New("a file would replace your pending changes; apply or discard them first")
	}
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err == nil { // The masks can be found only in the decoded text.
		doc, err = r.masks.unmask(r.scope.state.conf.Doc, doc.UTF8())
	}
	if err != nil {
		return err
	}
	if other := config.NameOf(doc); other != r.scope.c.name {
		return fmt.Errorf("the file is for the cluster %.40q, not for %s", other, r.scope.c.name)
	}
	return r.queueWhole(change{
		Title: "Upload " + quoted(name, maxQuoted), Restore: string(clusterops.XMLOf(doc)), Uploaded: true,
	})
}

// uploadedFile reads the field "file". It keeps nothing on the disk, because the file may have passwords.
func (r configPages) uploadedFile() (name, text string, err error) {
	const errNoFile = refusal("choose a file")
	parts, err := r.MultipartReader()
	if err != nil {
		return "", "", errNoFile
	}
	for {
		part, err := parts.NextPart()
		if err != nil {
			return "", "", errNoFile
		}
		if part.FormName() != "file" || part.FileName() == "" {
			continue
		}
		data, err := sizelimit.LuciConfig.Read(part)
		if err != nil {
			return "", "", fmt.Errorf("read the file: %w", err)
		}
		return part.FileName(), string(data), nil
	}
}
