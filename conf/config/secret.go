// This file says which attributes of cluster.conf hold secrets. It has three tests, and each is wider than the one
// before:
//
//   - Password: the name shows that the value is a secret.
//   - Secret: the name suggests that, or it is an option of a fence device that is not known to be harmless.
//   - Sensitive: it is Secret, or the metadata of an agent declares it as a secret.

package config

import (
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/sensitive"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Password reports whether the attribute attr of an element certainly holds a secret.
func Password(element, attr string) bool {
	a := strings.ToLower(attr)
	if element == "totem" || hasHarmlessSuffix(a) { // In <totem>, "token" is corosync's timeout.
		return false
	}
	for _, word := range []string{"passw", "passphrase", "secret", "community", "apikey", "api_key"} {
		if strings.Contains(a, word) {
			return true
		}
	}
	if element == "alert" && slices.Contains([]string{"url", "proxy"}, a) {
		return true // Whoever knows a webhook can post to it, and the URL of a proxy may have a password.
	}
	return a == "token"
}

// Sensitive reports whether the value of an attribute must not be shown or logged: by its name, or by the metadata
// of an agent. element is "" for a resource of any type. Unlike Secret, it can differ between nodes and releases.
func Sensitive(element, attr string) bool {
	switch {
	case Secret(element, attr):
		return true
	case attr == "name", attr == "agent", attr == "ref": // These are cluster.conf's own, and not an agent's.
		return false
	case element == "fencedevice", element == "device":
		return sensitive.Has(sensitive.Fence, attr)
	case element != "ocf" && element != "":
		return false
	}
	name := strings.TrimPrefix(attr, resource.OCFPrefix)
	return sensitive.Has(sensitive.OCF, name) || slices.ContainsFunc(secretEndings, func(end string) bool {
		return strings.HasSuffix("_"+strings.ToLower(name), end)
	})
}

// secretEndings are common endings of the secret parameters of OCF agents. They protect a value on a machine that
// lacks the agent, and so its metadata. An ending with a leading underscore must be a whole word: "_pin" matches pin
// and user_pin, but not spin.
var secretEndings = []string{"cookie", "_pin", "_psk", "authkey", "auth_key", "shared_key", "license_key"}

// readAgents reads the metadata of the agents that a document names, and adds their secret parameters to the
// process-wide list of package sensitive. Call it before Sensitive is asked about that document.
func readAgents(doc *xmldoc.Document) {
	seen := map[string]bool{"": true} // That skips the elements without an agent.
	doc.Root.Walk(func(e *xmldoc.Element) {
		agent := e.Get("agent")
		if seen[agent] {
			return
		}
		seen[agent] = true
		switch ocf, ok := resource.ParseOCFAgent(agent); {
		case e.Name == "ocf" && ok:
			sensitive.ReadAgent(sensitive.OCF, ocf.File())
		case e.Name == "fencedevice" && strings.HasPrefix(agent, "/"):
			sensitive.ReadAgent(sensitive.Fence, agent)
		case e.Name == "fencedevice":
			sensitive.ReadAgent(sensitive.Fence, "/usr/sbin/"+agent)
			sensitive.ReadAgent(sensitive.Fence, "/usr/local/sbin/"+agent)
		}
	})
}

// Secret reports whether the name of an attribute makes its value a secret. A fence agent may have any parameters, so
// an option of a fence device counts as secret unless it is known to be harmless.
func Secret(element, attr string) bool {
	if element != "fencedevice" && element != "device" {
		headerValue := element == "header" && attr == "value"
		byName := element != "totem" && secretName(attr)
		return Password(element, attr) || headerValue || byName
	}
	a := strings.ReplaceAll(strings.ToLower(attr), "-", "_")
	if hasHarmlessSuffix(a) || strings.HasPrefix(a, "pcmk_") {
		return false
	}
	return !slices.Contains(harmlessWords(), a)
}

var harmlessWords = sync.OnceValue(func() []string { return strings.Fields(harmless) })

// hasHarmlessSuffix reports whether a name ends like those that say where a secret is or how to get it, not what it
// is.
func hasHarmlessSuffix(attr string) bool {
	for _, end := range []string{"_path", "_file", "_script", "_timeout", "_version", "_encryption"} {
		if strings.HasSuffix(attr, end) {
			return true
		}
	}
	return false
}

// harmless lists the parameters of fence agents that hold no secret. They come from the metadata of fence-agents 4.12,
// of our own agents, and of the discontinued agents of RHEL 6. A parameter that may be a command or an address with a
// password in it is not listed.
const harmless = `
action address agent agent_limit all_systems api_type apitimeout apiversion aptpl auth auth_url authuser
baremetalsolution blade boot_option boto3_debug cacert channel channel_address cipher cloud cmd_prompt command_prompt
compute_domain connect_retries console crn crosscableip cserver debug delay device devices disable_http_filter
disable_ssl domain earlyexit email endpoint_type errortimeout esh family filter force force_time graceful hash host_os
hostname inet4_only inet6_only insecure instance instance_filtering interface ip ip_family ipaddr ipport key key_value
kubeconfig lanplus limit load_on_activate logfile login lpan managed members method missing_as_off mode modulename msi
multicast_address name namespace network_fencing no_shared_storage node node_name nodename nodename_as_plug notls
openrc option ping_count ping_good_count ping_interval ping_maxfail ping_targets plug plug_separator plugzonemap port
port_as_ip power_wait privlvl project project_domain project_domain_name project_name proxyhost proxyport pserver
pve_node pve_node_auto quiet ram_role random_sleep_range read_retries readonly record_only redfish_uri region
region_name resourcegroup retrans retries retry_on retrysleep ribcl rpower secure separator serial_address
serial_device serial_params serial_port serviceaccount session_url skip_wait_on smapiserver snmp_auth_prot
snmp_priv_prot snmp_sec_level speed ssh ssh_options ssi_unreachable ssl ssl_ca ssl_fingerprint ssl_insecure ssl_secure
stackdriver_logging stonith_status_sleep suborg subscriptionid sudo suppress_errors switch systems_uri target
tenant_name tenantid timeout tls1.0 tlscacert tlscert type uri use_cookies use_sudo use_uuid user user_domain
user_domain_name userid username uuid verbose verbose_level verify verify_plug version vmtype vmware_datacenter
vmware_type warntimeout zone zvm_sys zvmsys
`

// Password returns the first fence device with a password, and the attribute that
// has it, or nil.
func (c *Config) Password() (e *xmldoc.Element, attr string) {
	for _, fd := range c.FenceDevices {
		for _, a := range fd.Args {
			if Password(fd.Elem.Name, a.Name) {
				return fd.Elem, a.Name
			}
		}
	}
	return nil, ""
}
