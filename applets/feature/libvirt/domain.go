package libvirt

import (
	"context"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
)

// domain is a guest as one host describes it. Source: libvirt.org/formatdomain.html.
type domain struct {
	// ID is there only while the guest is active.
	ID      string `xml:"id,attr"`
	Name    string `xml:"name"`
	UUID    string `xml:"uuid"`
	OnCrash string `xml:"on_crash"`
	Panic   []struct {
		Model string `xml:"model,attr"`
	} `xml:"devices>panic"`
	MACs []struct {
		Address string `xml:"address,attr"`
	} `xml:"devices>interface>mac"`

	// uri is that of the host.
	uri string
	// active says that the guest is running or paused, and persistent that its definition outlasts that.
	active, persistent bool
	// autostart says that the host starts the guest at boot, and saved that a start would resume a saved image.
	autostart, saved bool
}

// isNamed reports whether plug, the option by which a fence device names a guest, is this guest's name or UUID.
func (d domain) isNamed(plug string) bool {
	return plug == d.Name || config.Machine{UUID: d.UUID}.HasUUID(plug)
}

// listDomains returns the guests of all hosts of a fence device. One that several hosts know is there for each.
func listDomains(ctx context.Context, env platform.Env, device config.FenceOptions) ([]domain, error) {
	hosts, err := hostsOfDevice(device)
	if err != nil {
		return nil, err
	}
	conns, err := Connect(ctx, env, hosts)
	if err != nil {
		return nil, err
	}
	defer CloseAll(conns)
	lists, err := each(conns, func(c *Conn) ([]domain, error) { return c.domains(ctx) })
	return slices.Concat(lists...), err
}

// domains returns the guests of one host.
func (c *Conn) domains(ctx context.Context) (all []domain, err error) {
	// list returns the guests that match flags, or all for 0. After the first error, which it leaves in err, it does
	// nothing.
	list := func(flags rpc.ConnectListAllDomainsFlags) (found []rpc.Domain) {
		if err == nil {
			found, err = Ask(ctx, c, func(l *rpc.Libvirt) ([]rpc.Domain, error) {
				guests, _, listErr := l.ConnectListAllDomains(needResults, flags)
				return guests, listErr
			})
		}
		return found
	}
	known, persistent := list(0), list(rpc.ConnectListDomainsPersistent)
	autostart, saved := list(rpc.ConnectListDomainsAutostart), list(rpc.ConnectListDomainsManagedsave)
	if err != nil {
		return nil, err
	}
	for _, k := range known {
		text, err := Ask(ctx, c, func(l *rpc.Libvirt) (string, error) { return l.DomainGetXMLDesc(k, 0) })
		if hasCode(err, rpc.ErrNoDomain) {
			continue // It has just been removed.
		}
		if err != nil {
			return nil, err
		}
		same := func(o rpc.Domain) bool { return o.UUID == k.UUID }
		d := domain{uri: c.URI, persistent: slices.ContainsFunc(persistent, same),
			autostart: slices.ContainsFunc(autostart, same), saved: slices.ContainsFunc(saved, same)}
		if err := xml.Unmarshal([]byte(text), &d); err != nil {
			return nil, fmt.Errorf("read the description of guest %s at %s: %w", k.Name, c.URI, err)
		}
		d.active = d.ID != ""
		all = append(all, d)
	}
	return all, nil
}

// marks identify a machine among the guests of a host: its UUID and its MAC addresses. Each may be missing.
type marks struct {
	uuid string
	macs []string
}

// marksOf reads the marks of this machine.
func marksOf(files platform.FS) (m marks) {
	read := func(name string) string {
		text, _ := files.ReadFile(name) // A card may have no address.
		return strings.ToLower(strings.Trim(string(text), " \n\x00"))
	}
	m.uuid = machineid.Read(files).UUID
	cards, _ := files.ReadDir("/sys/class/net") // Without the list, only the UUID can match.
	for _, card := range cards {
		m.macs = append(m.macs, read("/sys/class/net/"+card.Name()+"/address"))
	}
	return m
}

// find returns the active guest with this UUID, or else the only one with one of these MAC addresses, or nil.
func (m marks) find(all []domain) (found *domain) {
	all = slices.DeleteFunc(slices.Clone(all), func(d domain) bool { return !d.active })
	if i := slices.IndexFunc(all, func(d domain) bool { return d.UUID == m.uuid }); i >= 0 {
		return &all[i]
	}
	for i, d := range all {
		for _, mac := range d.MACs {
			if !slices.Contains(m.macs, mac.Address) {
				continue
			}
			if found != nil && found.UUID != d.UUID {
				return nil // Clones on separate networks may share an address.
			}
			found = &all[i]
		}
	}
	return found
}
