// This file changes the settings and rules that all instances of a PostgreSQL database share. The database is a clone:
// a service with one instance on each of several nodes. Another service promotes one of them to be the primary. The
// "rules" are the lines of pg_hba.conf.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/feature/postgres"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Shared is what cluster.conf has for all instances of a database.
type Shared struct {
	// Name is that of the clone.
	Name     string             `json:"name"`
	Settings []postgres.Setting `json:"settings"`
	// Rules are lines of pg_hba.conf.
	Rules []string `json:"hba"`
}

// SharedResult is what a change of Shared has achieved.
type SharedResult struct {
	// Name is that of the clone.
	Name   string     `json:"name"`
	Change api.Change `json:"change"`
	// Instances is empty if the change was only checked.
	Instances []SharedOnInstance `json:"copies"`
}

// SharedOnInstance says how far one instance has the shared settings and rules.
type SharedOnInstance struct {
	Node string `json:"node"`
	// Running is false for an instance that takes them when its server starts.
	Running bool `json:"running"`
	// Pending names the settings that need a restart, in a sentence without its subject, or is "".
	Pending string `json:"pending,omitempty"`
}

// sharedServer finds the <postgres> of a database, by the name of its clone or of the service that promotes that. It
// returns the clone and the element. That may only refer to a shared resource, so read its attributes through Resolve.
func sharedServer(doc *xmldoc.Document, name string) (service.Definition, *xmldoc.Element, error) {
	d, err := service.Find(doc, name)
	if err != nil {
		return d, nil, err
	}
	for _, clone := range append(d.Promoted(), d) {
		if servers := clone.Uses("postgres"); len(servers) == 1 {
			return clone, servers[0], nil
		}
	}
	return d, nil, fmt.Errorf(`%s is not a replicated PostgreSQL service; "haobox service add --postgres" creates one`,
		d.Name())
}

// PostgresShow returns the shared settings and rules of a database, without secrets.
func (h Handlers) PostgresShow(ctx context.Context, in service.Name) (Shared, error) {
	doc, err := h.Node.Config(ctx)
	if err != nil {
		return Shared{}, err
	}
	d, use, err := sharedServer(doc, in.Service)
	if err != nil {
		return Shared{}, err
	}
	settings, settingsErr := postgres.ParseSettings(d.Resolve(use).Get("settings"))
	rules, rulesErr := postgres.ParseRules(d.Resolve(use).Get("hba"))
	list := Shared{Name: d.Name(), Settings: []postgres.Setting{}, Rules: []string{}}
	redactor := config.RedactorOf(doc)
	for _, s := range settings {
		s.Value = redactor.Value("postgres", s.Name, s.Value)
		list.Settings = append(list.Settings, s)
	}
	for _, line := range rules {
		list.Rules = append(list.Rules, redactor.Text(line))
	}
	return list, cmp.Or(settingsErr, rulesErr)
}

// editSettings applies words of the form NAME=VALUE to the attribute "settings". NAME= removes a setting.
func editSettings(old string, words []string) (string, error) {
	all, err := postgres.ParseSettings(old)
	if err != nil {
		return "", fmt.Errorf(`%w; correct that with "haobox config edit"`, err)
	}
	for _, word := range words {
		name, value, found := strings.Cut(word, "=")
		s := postgres.Setting{Name: strings.ToLower(name), Value: value}
		// The value may be quoted as in the attribute. If it does not parse that way, it is taken literally.
		if quoted, err := postgres.ParseSettings(word); err == nil && len(quoted) == 1 {
			s = quoted[0]
		}
		// The setting must read back under the same name, or the word could bring in another setting. Its text is
		// never empty, so back has an entry unless there is an error.
		back, err := postgres.ParseSettings(s.String())
		readable := found && err == nil && back[0].Name == s.Name
		if !readable {
			return "", fmt.Errorf("cannot read the setting %q; write NAME=VALUE, or NAME= to remove it", name)
		}
		at := slices.IndexFunc(all, func(other postgres.Setting) bool { return other.Name == s.Name })
		switch {
		case value == "":
			all = slices.DeleteFunc(all, func(other postgres.Setting) bool { return other.Name == s.Name })
		case s.Check() != nil:
			return "", s.Check()
		case at < 0:
			all = append(all, s)
		default:
			all[at] = s
		}
	}
	return postgres.FormatSettings(all), nil
}

// editRules removes and adds lines in the attribute "hba". All are parsed first, so that they compare in one form.
func editRules(old string, add, remove []string) (string, error) {
	all, err1 := postgres.ParseRules(old)
	add, err2 := postgres.ParseRules(strings.Join(add, postgres.RuleSeparator))
	remove, err3 := postgres.ParseRules(strings.Join(remove, postgres.RuleSeparator))
	if err := cmp.Or(err1, err2, err3); err != nil {
		return "", err
	}
	for _, line := range remove {
		if !slices.Contains(all, line) { // After a typo, the person must not believe that the access has ended.
			return "", fmt.Errorf(`cluster.conf has no line '%s'; "haobox postgres hba" lists those that it has`,
				config.RedactValue("postgres", "hba", line))
		}
	}
	all = slices.DeleteFunc(all, func(line string) bool { return slices.Contains(remove, line) })
	for _, line := range add {
		if !slices.Contains(all, line) {
			all = append(all, line)
		}
	}
	return strings.Join(all, postgres.RuleSeparator), nil
}

// changeShared edits an attribute of a <postgres>, and waits until all running instances have taken it.
func changeShared(
	ctx context.Context, o service.Operator, name, attr string, edit func(old string) (string, error),
) (result SharedResult, err error) {
	// The edit sets these.
	var id string
	var wantedSum uint32
	var hasSecret bool
	result.Change, err = o.Change(ctx, new(service.Spec), o.Options.Check, func(doc *xmldoc.Document) error {
		d, use, err := sharedServer(doc, name)
		if err != nil {
			return err
		}
		value, err := edit(d.Resolve(use).Get(attr))
		if err == nil {
			err = d.Update(use, []xmldoc.Attr{{Name: attr, Value: value}})
		}
		server := d.Resolve(use)
		id, wantedSum = d.ID(), postgres.SharedSum(server.Get("settings"), server.Get("hba"))
		// EditableValue hides passwords, so it changes only a value that has one.
		hasSecret = slices.ContainsFunc(server.Attrs, func(a xmldoc.Attr) bool {
			return config.EditableValue(server.Name, a.Name, a.Value) != a.Value
		})
		return err
	})
	if hasSecret && err == nil { // The nodes' test before a change is given no secrets.
		o.Progress("warning: the resource has a secret, so the nodes cannot test the change before they apply it")
	}
	result.Name, result.Instances = service.ShortName(id), []SharedOnInstance{}
	if err != nil || o.Options.Check {
		return result, err
	}
	// Each check of a server reports a checksum of the shared settings and rules that it has.
	taken := func(h resource.Health) bool {
		return slices.Contains(h.Digests, resource.Digest{Name: postgres.SharedDigest, Sum: wantedSum})
	}
	st, err := o.AwaitChecks(ctx, id, "has not applied the change on all nodes", taken)
	if err != nil {
		return result, err
	}
	var faults []string
	for _, c := range st.Instances(id) {
		h := service.CheckOf(st, &c)
		result.Instances = append(result.Instances, SharedOnInstance{
			Node: c.InstanceOn, Running: taken(h), Pending: service.ProblemOf(h, agents.PendingRestart).Text,
		})
		if p := service.ProblemOf(h, postgres.SettingsNotInForce); p.Text != "" {
			faults = append(faults, service.ShortName(c.Name)+" "+p.Text+"; "+p.Remedy)
		}
	}
	if faults != nil {
		err = errors.New("cluster.conf has the change, but " + strings.Join(faults, "; and "))
	}
	return result, err
}
