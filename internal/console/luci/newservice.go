// This file is the dialog for "haobox service add". Unlike the other dialogs, it makes no pending change: it turns its
// fields into the options of that command, and a node adds and starts the service at once.

package luci

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/admin/service"
	"github.com/haobox/haobox/internal/config/resource"
)

// serviceForm is the dialog. A field that stands for an option of service.Setting has the name of that option.
type serviceForm struct{ form }

func (r servicePages) newServiceForm() *serviceForm {
	types := append([]option{{"", "None"}}, r.installedTypes(r.scope.rules())...)
	f := &serviceForm{form{
		Intro:  "All nodes check the service first. If they can run it, it is added and started right away.",
		Button: "Add and Start", More: "Dry Run", Back: r.scope.url("services"),
		Sections: []*section{
			{Fields: []field{{Name: "name", Label: "Service Name", Required: true}}},
			newResourcesSection(types), newHealthSection(), newPlacementSection(),
			{Title: "Firewall and Preflight", Fields: []field{
				{Name: "firewall", Label: "Open the Ports It Listens On", Kind: checkbox,
					Help: "If firewalld blocks them, they are opened on every node that may run the service."},
				{Name: "open-port", Label: "Ports to Open", Help: "For example, 80,443,53/udp.", Advanced: true},
				{Name: "no-trial", Label: "Do Not Try It on the Other Nodes", Kind: checkbox, Advanced: true,
					Help: "By default, the new service moves to each node that may run it, and back."},
				{Name: "data-from", Label: "Take the Data From", Advanced: true,
					Help: "As --data-from: a node whose files are copied to the disk, or disk to use that as it is."},
				{Name: "force", Label: "Force the Change", Kind: checkbox, Help: forceWarning, Advanced: true},
			}},
		},
	}}
	for _, x := range f.fields() {
		x.check = f.check
	}
	return f
}

func newResourcesSection(types []option) *section {
	return &section{Title: "Resources", Help: "Fill in at least one. Separate multiple values with spaces.",
		Fields: []field{
			{Name: "unit", Label: "Systemd Unit",
				Help: "For example, nginx. It is stopped and disabled on all nodes; the cluster starts it instead."},
			{Name: "ip", Label: "IP Address", Help: "For example, 10.0.0.5/24. It moves with the service."},
			{Name: "fs", Label: "File System", Help: "For example, LABEL=shop:/srv/www or nas:/shop:/srv/www."},
			{Name: "lvm", Label: "Volume Group", Help: "It is active only on the node that runs the service."},
			{Name: "type", Label: "Other Resource", Options: types, Advanced: true},
			{Name: "resource", Label: "Parameters of the Other Resource", Advanced: true,
				Help: "For example, server_root=/etc/apache2,shutdown_wait=5."},
			{Name: "script", Label: "Script", Advanced: true,
				Help: "The full path of a script that supports start, stop and status."},
		}}
}

func newHealthSection() *section {
	seconds := func(name, label string, preset time.Duration) field {
		return field{Name: name, Label: label + " (seconds)", Kind: number, Default: fmt.Sprint(preset.Seconds())}
	}
	s := &section{Title: "Health Check", Help: "Without one, the service is not recovered if it hangs.",
		Fields: []field{
			{Name: "health", Label: "URL", Help: "For example, http://:8080/ready or tcp://:5432."},
			{Name: "health-command", Label: "Command", Help: "Use this instead of a URL. Exit status 0 passes."},
			{Name: "health-type", Label: "Type of Check", Options: choices("readiness liveness"),
				Help: "Liveness also restarts a server that answers with an error."},
			{Name: "health-status", Label: "HTTP Statuses That Pass", Default: "200-399"},
			{Name: "health-text", Label: "Text the Page Must Contain"},
			{Name: "health-host", Label: "Host Header"},
			{Name: "health-ca", Label: "Trusted Certificates", Help: "A file, or none to accept any certificate."},
			seconds("health-interval", "Interval", resource.DefaultHealthInterval),
			seconds("health-timeout", "Timeout", resource.DefaultHealthTimeout),
			{Name: "health-threshold", Label: "Failures in a Row Before Recovery", Kind: number,
				Default: fmt.Sprint(resource.DefaultHealthThreshold)},
			seconds("health-grace", "Grace Period After a Start", resource.DefaultHealthGrace),
			{Name: "health-peer", Label: "Also Check from Other Nodes", Options: choices("on off")},
			{Name: "health-sockets", Label: "Watch Its Ports If It Has No Check", Options: choices("on off")},
		}}
	return s.foldAfter(2)
}

func newPlacementSection() *section {
	s := &section{Title: "Placement", Fields: []field{
		{Name: "prefer", Label: "Preferred Nodes", Default: "any node", Help: "List the best node first."},
		{Name: "depend", Label: "Depends On", Help: "These services start first. It stops when one of them does."},
		{Name: "only", Label: "Run Only on the Preferred Nodes", Kind: checkbox},
		{Name: "stay", Label: "Do Not Move Back When a Better Node Returns", Kind: checkbox},
		{Name: resource.AttrRecovery, Label: "Recovery Policy", Options: recoveryPolicies},
		{Name: "copies", Label: "Clone", Help: cloneHelp},
		{Name: "promote", Label: "Clone to Promote", Help: "Its instance on this service's node becomes the primary."},
		{Name: "require", Label: "Run Only Where", Help: "Conditions such as service:db site=east."},
		{Name: "attributes", Label: "Other Attributes", Help: "For example, max_restarts=3 priority=1."},
	}}
	return s.foldAfter(2)
}

// foldAfter makes all but the first n fields advanced.
func (s *section) foldAfter(n int) *section {
	for i := range s.Fields {
		s.Fields[i].Advanced = i >= n
	}
	return s
}

func (f *serviceForm) fields() (all []*field) {
	for _, s := range f.Sections {
		for i := range s.Fields {
			all = append(all, &s.Fields[i])
		}
	}
	return all
}

// get returns a field. The name must be one of those in newServiceForm.
func (f *serviceForm) get(name string) *field {
	all := f.fields()
	return all[slices.IndexFunc(all, func(x *field) bool { return x.Name == name })]
}

// settingsOf returns what a field says, in the words of the command line.
func (f *serviceForm) settingsOf(x *field) (all []service.Setting) {
	name, values := x.Name, []string{x.Value}
	switch name {
	case "name", "type", "firewall", "no-trial", "force", "data-from":
		return nil
	case "resource":
		values[0] = strings.TrimSuffix(f.get("type").Value+","+x.Value, ",")
	case "attributes":
		name, values = "", strings.Fields(x.Value)
	case "unit", "ip", "fs", "lvm", "script", "prefer", "depend", "open-port":
		values = strings.Fields(strings.ReplaceAll(x.Value, ", ", " "))
	}
	for _, value := range slices.DeleteFunc(values, func(v string) bool { return v == "" }) {
		if x.Kind == checkbox {
			value = "true"
		}
		all = append(all, service.Setting{Option: name, Value: value})
	}
	return all
}

// check is field.check. It uses the parser of the nodes, so that all mistakes are marked at once.
func (f *serviceForm) check(x *field) string {
	err := service.CheckSettings(f.settingsOf(x))
	switch {
	case x.Name == "name":
		err = service.CheckName(x.Value)
	case x.Name == "resource" && !f.get("type").on():
		return "Choose the type of the resource as well."
	case x.Name == "health-command" && f.get("health").on():
		return "Enter either a URL or a command."
	}
	if err != nil {
		return sentence(err)
	}
	return ""
}

// hasResource reports whether the service would have a resource. A clone to promote counts as one.
func (f *serviceForm) hasResource() bool {
	const resourcesSection = 1
	return slices.ContainsFunc(f.Sections[resourcesSection].Fields, func(x field) bool { return x.on() }) ||
		f.get("promote").on()
}

func (f *serviceForm) input(dryRun bool) service.Edit {
	name := f.get("name").Value
	in := service.Edit{Name: service.Name{Service: name}, ChangeOptions: clusterops.ChangeOptions{
		Check: dryRun, Force: f.get("force").on(), Reason: "luci: Add service " + name,
	}}
	in.NoTrial = f.get("no-trial").on()
	in.DataFrom, in.OpenFirewall = f.get("data-from").Value, f.get("firewall").on()
	for _, x := range f.fields() {
		in.Settings = append(in.Settings, f.settingsOf(x)...)
	}
	return in
}

// mark puts each line of the nodes' refusal beside the field that it is about, and the others above the form.
func (f *serviceForm) mark(lines []string) {
	var rest []string
	for _, line := range lines {
		x := f.fieldFor(line)
		line = sentence(errors.New(line))
		if x == nil {
			rest = append(rest, line)
			continue
		}
		x.Error, x.Advanced = strings.TrimSpace(x.Error+" "+line), false
	}
	if len(rest) < len(lines) {
		rest = append(rest, correctFields)
	}
	f.Error = strings.Join(rest, "\n")
}

// fieldFor returns the field that a line of a refusal is most likely about, or nil.
func (f *serviceForm) fieldFor(line string) (best *field) {
	most := 0
	for _, x := range f.fields() {
		for _, setting := range f.settingsOf(x) {
			if n := setting.Relevance(line, f.get("name").Value); n > most {
				best, most = x, n
			}
		}
	}
	if service.IsNameTaken(line) {
		return f.get("name")
	}
	return best
}

func (r servicePages) newServicePage() error {
	f := r.newServiceForm()
	p := &page{Title: "Add a Service", Tab: "services", Form: &f.form}
	if !r.readForm(p.Form) {
		return r.show(p)
	}
	if !f.hasResource() {
		r.reject(p.Form, errors.New("enter at least one resource, such as a systemd unit or an IP address"))
		return r.show(p)
	}
	in := f.input(r.PostForm.Has("more")) // The form's second button, "more", is Dry Run.
	return press(r.scope, service.Add, order[service.Result]{
		title: "Add service " + in.Service, doing: "adding", tab: "services", patient: true, lasting: true,
		done: func(out service.Result) { p.Notices = r.additionNotices(out, in.Check) },
		answer: func(err error) error {
			if err != nil {
				r.reject(p.Form, errors.New(r.scope.c.forAllUsers(err.Error())))
				f.mark(strings.Split(r.scope.redact(strings.TrimSpace(err.Error())), "\n"))
				r.noteLeftover(p, in.Service)
			}
			if err != nil || in.Check {
				return r.show(p)
			}
			for _, n := range p.Notices {
				r.notify(n.Level, "%s", n.Text)
			}
			return r.redirect(r.scope.url("services"))
		},
	}, in)
}

// noteLeftover leads to a service that was added although it then failed. The form cannot add it a second time.
func (r servicePages) noteLeftover(p *page, name string) {
	if findService(r.scope.state.conf.Doc, name) == nil && findService(r.scope.c.snapshot().conf.Doc, name) != nil {
		p.Notices = []notice{{busy, "Service " + name + " was added, but is not working on all its nodes. " +
			"Its page shows its log, and lets you edit or remove it."}}
		p.Buttons = []button{{Label: "Open " + name, Style: "primary", Href: r.scope.link("services", name).Href}}
	}
}

// additionNotices says what has become of a new service, or what would.
func (r servicePages) additionNotices(out service.Result, dryRun bool) (all []notice) {
	add := func(l level, text string) { all = append(all, notice{l, r.scope.c.forAllUsers(text)}) }
	switch {
	case dryRun:
		add(good, "The cluster would accept "+out.Name+". Nothing has been changed.")
	case out.Unhealthy != "":
		add(bad, "Service "+out.Name+" was added, but it "+out.Unhealthy+".")
	case out.Node == "":
		add(idle, "Service "+out.Name+" was added, and is "+out.State+".")
	default:
		add(good, "Service "+out.Name+" is running on "+out.Node+".")
	}
	for _, t := range out.Trials {
		add(idle, "Service "+t.Describe(out.Name)+".")
	}
	if out.Change != nil {
		for _, text := range out.Change.Notes {
			add(idle, capital(text))
		}
	}
	if out.Offer != nil {
		add(busy, "firewalld blocks its ports. To open them, choose Edit and fill in Ports to Open in firewalld.")
	}
	return all
}
