// This file lists the options that describe a service. "haobox service add" and "haobox service set" make their flags
// from this list, and luci its form for a new service, so the two cannot differ. spec.go parses the values.

package service

import (
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// Option describes one kind of Setting.
type Option struct {
	// Name is the flag without its hyphens, and the Option of a Setting.
	Name string
	// Arg names the value in the command's help. It is "" for a switch.
	Arg string
	// Usage is the help, both of the flag and of the field in a form.
	Usage string
	// Label and Topic are the name of that field, and the heading above it.
	Label, Topic string
	// Choices are all legal values, if there are only a few.
	Choices []string
	// Common is true if most people need the option. A form folds the others away.
	Common bool
	// Words is true if the option may be repeated, and its values have no spaces.
	Words bool
}

// These are the topics of the options.
const (
	TopicResources = "Resources"
	TopicPlacement = "Placement"
	TopicHealth    = "Health Check"
	TopicPreflight = "Firewall and Preflight"
)

// Options returns all options that describe a service, in the order of the command's help.
func Options() (all []Option) {
	add := func(topic string, options []Option) {
		for _, o := range options {
			o.Topic = topic
			all = append(all, o)
		}
	}
	add(TopicResources, resourceOptions())
	add(TopicPlacement, placementOptions())
	add(TopicHealth, healthOptions())
	add(TopicPreflight, preflightOptions())
	return all
}

func resourceOptions() []Option {
	return []Option{
		{Name: "ip", Arg: "ADDRESS", Label: "IP Address", Common: true, Words: true,
			Usage: "an IP address that moves with the service, such as 10.0.0.5/24"},
		{Name: "fs", Arg: "DEVICE:DIR", Label: "File System", Common: true, Words: true,
			Usage: "a directory on a shared disk, such as LABEL=shop:/srv/www or nas:/shop:/srv/www; " +
				"several can have the same device"},
		{Name: "lvm", Arg: "GROUP", Label: "Volume Group", Common: true, Words: true,
			Usage: "an LVM volume group, activated only where the service runs"},
		{Name: "unit", Arg: "UNIT", Label: "Systemd Unit", Common: true, Words: true,
			Usage: "a systemd unit, such as nginx"},
		{Name: "script", Arg: "FILE", Label: "Script", Words: true,
			Usage: "a script that supports start, stop and status"},
		{Name: "resource", Arg: "TYPE,KEY=VALUE...", Label: "Other Resources",
			Usage: "any other resource, or attributes of one"},
	}
}

func placementOptions() []Option {
	policies := resource.Choices(resource.AttrRecovery)
	return []Option{
		{Name: "prefer", Arg: "NODE,...", Label: "Preferred Nodes", Common: true, Words: true,
			Usage: "the preferred nodes, best first"},
		{Name: "only", Label: "Only These Nodes", Usage: "run the service only on the preferred nodes"},
		{Name: "stay", Label: "No Failback", Usage: "do not fail back when a preferred node returns"},
		{Name: resource.AttrRecovery, Arg: "WHAT", Label: "Recovery Policy", Common: true, Choices: policies,
			Usage: "after a failure: " + strings.Join(policies, ", ") + " (default: restart)"},
		{Name: "depend", Arg: "SERVICE,...", Label: "Depends On", Common: true, Words: true,
			Usage: "services that must be running first; this one stops when they do"},
		{Name: "clone", Arg: "all|NUMBER", Label: "Clone",
			Usage: "run the service as a clone, on all nodes or on this many"},
		{Name: "promote", Arg: "SERVICE", Label: "Clone to Promote",
			Usage: "promote the instance of this clone on the node where the service runs"},
		{Name: "require", Arg: "CONDITIONS", Label: "Run Only Where",
			Usage: "run only where all these conditions hold, such as 'service:db site=east'"},
	}
}

func healthOptions() []Option {
	seconds := func(attr, label, usage string, preset time.Duration) Option {
		return Option{Name: "health-" + attr, Arg: "SECONDS", Label: label + " (seconds)",
			Usage: fmt.Sprintf("%s (default: %.0f)", usage, preset.Seconds())}
	}
	choice := func(attr, label, values, usage string) Option {
		return Option{Name: "health-" + attr, Arg: values, Label: label, Choices: strings.Split(values, "|"),
			Usage: usage}
	}
	return []Option{
		{Name: "health", Arg: "URL|none", Label: "URL", Common: true,
			Usage: "the health check, such as http://:8080/ready, https://:443/ or tcp://:5432"},
		{Name: "health-command", Arg: "COMMAND", Label: "Command", Common: true,
			Usage: "use a command as the health check; exit status 0 means healthy"},
		choice("type", "Type of Check", "readiness|liveness",
			"liveness also restarts a server that answers with an error (default: readiness)"),
		{Name: "health-status", Arg: "LIST", Label: "HTTP Statuses That Pass",
			Usage: "the healthy HTTP status codes, such as 200,401 (default: 200-399)"},
		{Name: "health-text", Arg: "TEXT", Label: "Expected Text", Usage: "text that the response must contain"},
		{Name: "health-host", Arg: "NAME", Label: "Host Header",
			Usage: "the Host header, and the name that the certificate must have"},
		{Name: "health-ca", Arg: "FILE", Label: "Trusted Certificates",
			Usage: "the CAs to trust, or none to accept any certificate (default: the system's)"},
		seconds("interval", "Interval", "how often to run the health check", resource.DefaultHealthInterval),
		seconds("timeout", "Timeout", "how long to wait for a response", resource.DefaultHealthTimeout),
		{Name: "health-threshold", Arg: "NUMBER", Label: "Failures Before Recovery",
			Usage: fmt.Sprintf("how many checks in a row must fail (default: %d)", resource.DefaultHealthThreshold)},
		seconds("grace", "Grace Period", "how long the service may take to become healthy",
			resource.DefaultHealthGrace),
		choice("peer", "Check from Other Nodes", "on|off",
			"also check the service's address from other nodes (default: on)"),
		choice("sockets", "Watch Its Ports", "on|off",
			"without a health check, watch the service's listening ports (default: on)"),
	}
}

func preflightOptions() []Option {
	return []Option{
		{Name: "compare-exclude", Arg: "PATTERN,...", Label: "Do Not Compare",
			Usage: "what not to compare between the nodes, such as /etc/shop/keys"},
		{Name: "accept-differences", Label: "Accept Differences",
			Usage: "accept the present differences between the nodes"},
		{Name: "open-port", Arg: "PORT,...", Label: "Ports to Open", Words: true,
			Usage: "ports to open in firewalld on the service's nodes, such as 80,53/udp"},
	}
}
