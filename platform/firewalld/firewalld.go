//go:build linux

// Package firewalld asks firewalld for the ports that it lets in, and opens some:
// firewalld.dbus(5).
//
//	zone, open, err := firewalld.Ports(ctx, "eth0")
//	err = firewalld.Open(ctx, zone, "haobox", []string{"5405/udp"})
package firewalld

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/godbus/dbus/v5"
)

const (
	name   = "org.fedoraproject.FirewallD1"
	object = dbus.ObjectPath("/org/fedoraproject/FirewallD1")
)

// ErrNotRunning means that firewalld is not installed or not running.
var ErrNotRunning = errors.New("firewalld is not running")

// conn is a connection to the system bus.
type conn struct {
	*dbus.Conn
	ctx context.Context
}

func connect(ctx context.Context) (conn, error) {
	c, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return conn{}, fmt.Errorf("%w: no system bus: %w", ErrNotRunning, err)
	}
	return conn{c, ctx}, nil
}

// call calls a method of firewalld, which it does not start.
func (c conn) call(at dbus.ObjectPath, method string, out any, args ...any) error {
	call := c.Object(name, at).CallWithContext(c.ctx, name+"."+method, dbus.FlagNoAutoStart, args...)
	var e dbus.Error
	if errors.As(call.Err, &e) &&
		(e.Name == "org.freedesktop.DBus.Error.ServiceUnknown" ||
			e.Name == "org.freedesktop.DBus.Error.NameHasNoOwner") {
		return ErrNotRunning
	}
	err := call.Err
	if err == nil && out != nil {
		err = call.Store(out)
	}
	if err != nil {
		return fmt.Errorf("ask firewalld (%s): %w", method, err)
	}
	return nil
}

// Range is a range of ports that are open.
type Range struct {
	Protocol    string // "udp"
	First, Last int
}

// Covers reports whether a port ("5405/udp") is in one of the ranges.
func Covers(all []Range, port string) bool {
	number, protocol, _ := strings.Cut(port, "/")
	n, err := strconv.Atoi(number)
	for _, r := range all {
		if err == nil && r.Protocol == protocol && r.First <= n && n <= r.Last {
			return true
		}
	}
	return false
}

// ranges reads what settings have as "ports": pairs of a port or range, and a protocol.
func ranges(settings map[string]dbus.Variant) (out []Range) {
	var all [][]any
	if v, has := settings["ports"]; !has || v.Store(&all) != nil {
		return nil
	}
	for _, pair := range all {
		if len(pair) != 2 {
			continue
		}
		text, _ := pair[0].(string)
		protocol, _ := pair[1].(string)
		first, last, isRange := strings.Cut(text, "-")
		if !isRange {
			last = first
		}
		a, err1 := strconv.Atoi(first)
		b, err2 := strconv.Atoi(last)
		if err1 == nil && err2 == nil {
			out = append(out, Range{protocol, a, b})
		}
	}
	return out
}

// Ports returns the zone of an interface and the ports that it lets in now.
func Ports(ctx context.Context, iface string) (zone string, open []Range, err error) {
	c, err := connect(ctx)
	if err != nil {
		return "", nil, err
	}
	defer c.Close()
	if err := c.call(object, "zone.getZoneOfInterface", &zone, iface); err != nil {
		return "", nil, err
	}
	if zone == "" {
		if err := c.call(object, "getDefaultZone", &zone); err != nil {
			return "", nil, err
		}
	}
	open, err = c.open(zone)
	return zone, open, err
}

// open are the ports that a zone lets in.
func (c conn) open(zone string) (open []Range, err error) {
	settings := map[string]dbus.Variant{}
	if err := c.call(object, "zone.getZoneSettings2", &settings, zone); err != nil {
		return nil, err
	}
	if target, _ := settings["target"].Value().(string); target == "ACCEPT" {
		return []Range{{"tcp", 0, 65535}, {"udp", 0, 65535}}, nil
	}
	open = ranges(settings)
	services, _ := settings["services"].Value().([]string)
	for _, s := range services {
		settings := map[string]dbus.Variant{}
		if err := c.call(object, "getServiceSettings2", &settings, s); err != nil {
			return nil, err
		}
		open = append(open, ranges(settings)...)
	}
	return open, nil
}

// Open adds a service to a zone, and those ports ("5405/udp") that are closed even then:
// now and for good. firewalld knows a service that came after its own start only from
// the next one.
func Open(ctx context.Context, zone, service string, ports []string) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var saved dbus.ObjectPath
	if err := c.call(object+"/config", "config.getZoneByName", &saved, zone); err != nil {
		return err
	}
	errs := []error{
		ignoreHarmless(c.call(object, "zone.addService", nil, zone, service, int32(0))),
		ignoreHarmless(c.call(saved, "config.zone.addService", nil, service)),
	}
	open, err := c.open(zone)
	errs = append(errs, err)
	for _, p := range ports {
		if number, protocol, _ := strings.Cut(p, "/"); !Covers(open, p) {
			errs = append(errs,
				ignoreHarmless(c.call(object, "zone.addPort", nil, zone, number, protocol, int32(0))),
				ignoreHarmless(c.call(saved, "config.zone.addPort", nil, number, protocol)))
		}
	}
	return errors.Join(errs...)
}

// ignoreHarmless returns err, or nil if the change was made before or takes effect at the next start.
func ignoreHarmless(err error) error {
	if err != nil &&
		(strings.Contains(err.Error(), "ALREADY_ENABLED") || strings.Contains(err.Error(), "INVALID_SERVICE")) {
		return nil
	}
	return err
}
