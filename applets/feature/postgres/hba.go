// This file makes the lines of pg_hba.conf that let the other nodes log in as the role Login (PostgreSQL
// documentation, "The pg_hba.conf File"). The first matching line wins, and ours are at the top. So they must demand
// TLS and a client certificate wherever the administrator's lines would, or they would weaken those.

package postgres

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const (
	nodesBegin = "# BEGIN haobox nodes. The cluster rewrites this block; see postgres.sh(8).\n"
	nodesEnd   = "# END haobox nodes\n"
	// nodeMark is in each of our lines, so that no line of the administrator is lost, wherever it is put.
	nodeMark = " # haobox: "
)

// ofService takes the place of the host in a source whose address is that of a service. Any node may connect from it.
const ofService = "(service)"

// source is an address from which a node connects.
type source struct {
	address netip.Addr
	// of is the host that has the address, or ofService. In pg_hba.conf it follows nodeMark.
	of string
}

// splitHBA returns a pg_hba.conf without our lines, and the addresses that those admit.
func splitHBA(text string) (others string, known []source) {
	var rest strings.Builder
	for line := range strings.Lines(text) {
		rule, of, ours := strings.Cut(line, nodeMark)
		if f := strings.Fields(rule); ours && len(f) > hbaAddress {
			if network, err := netip.ParsePrefix(f[hbaAddress]); err == nil {
				known = append(known, source{network.Addr(), strings.TrimSpace(of)})
			}
		}
		ourComment := line == nodesBegin || line == nodesEnd
		if !ours && !ourComment {
			rest.WriteString(line)
		}
	}
	return rest.String(), known
}

// hbaRule is a line of the administrator for TCP, as its fields. It has at least one after hbaAddress.
type hbaRule []string

// These are the indexes of the fields of a line. The method and its options take all fields from hbaMethod on.
const hbaType, hbaDatabases, hbaUsers, hbaAddress, hbaMethod = 0, 1, 2, 3, 4

// parseHBA returns the rules of a pg_hba.conf that are for TCP connections.
func parseHBA(text string) (all []hbaRule) {
	// Join continued lines, and remove quotes and the blanks in lists, so that each field is one word.
	plain := strings.NewReplacer("\\\n", "", `"`, "", ", ", ",").Replace(text)
	for line := range strings.Lines(plain) {
		line, _, _ = strings.Cut(line, "#")
		if f := strings.Fields(line); len(f) > hbaMethod && strings.HasPrefix(f[hbaType], "host") {
			all = append(all, f)
		}
	}
	return all
}

// applies reports whether the rule may hold for Login at an address. What only the server can tell counts as a match:
// a list in a file (@), a regular expression (/), or a host name.
func (r hbaRule) applies(database string, from netip.Addr) bool {
	names := func(field string, wanted ...string) bool {
		return slices.ContainsFunc(strings.Split(field, ","), func(word string) bool {
			return slices.Contains(wanted, word) || strings.HasPrefix(word, "@") || strings.HasPrefix(word, "/")
		})
	}
	// For the server, "all" does not match physical replication. Here it does, because replication reads every
	// database, and so must not be protected less.
	if !names(r[hbaDatabases], database, "all") || !names(r[hbaUsers], Login, "all") {
		return false
	}
	network, err := netip.ParsePrefix(r[hbaAddress])
	return err != nil || network.Contains(from)
}

// certificate returns the value of clientcert that the rule amounts to, or "". Our lines cannot use a rule's map from
// certificates to roles, so such a rule yields only verify-ca.
func (r hbaRule) certificate() string {
	has := func(prefix string) bool {
		return slices.ContainsFunc(r[hbaMethod:], func(word string) bool { return strings.HasPrefix(word, prefix) })
	}
	full := slices.Contains(r[hbaMethod:], "cert") || has("clientcert=verify-full")
	mapsNames := has("map=") || has("clientname=DN")
	switch {
	case full && !mapsNames:
		return "verify-full"
	case full, has("clientcert=verify-ca"), has("clientcert=1"):
		return "verify-ca"
	}
	return ""
}

// demands returns what the administrator's rules ask of Login at an address: TLS, and a value of clientcert. A node
// makes two kinds of connection: to the database postgres, and for physical replication. One line admits both, so the
// stricter demand counts. TLS is demanded by a rule that rejects connections without it. The certificate is that of
// the first hostssl rule that the server would use for the connection.
func demands(rules []hbaRule, from netip.Addr) (tls bool, certificate string) {
	for _, database := range []string{"postgres", "replication"} {
		sslRuleFound := false
		for _, r := range rules {
			if !r.applies(database, from) {
				continue
			}
			if r[hbaType] == "hostnossl" && slices.Contains(r[hbaMethod:], "reject") {
				tls = true
			}
			if r[hbaType] == "hostssl" && !sslRuleFound {
				// The stricter value sorts later: "" < "verify-ca" < "verify-full".
				certificate = max(certificate, r.certificate())
				// The server skips a rule for "all" when it admits physical replication, so a later rule counts too.
				sslRuleFound = database == "postgres" || slices.Contains(strings.Split(r[hbaDatabases], ","), database)
			}
		}
	}
	return tls, certificate
}

// nodeBlock returns our lines, which go above others, the lines of the administrator. They demand TLS if those reject
// plain connections, or if tls is set, which it is for each server that has ssl on. Besides replication they admit the
// database postgres, because pg_rewind needs it. ownTLS says that the agent has turned TLS on. The server then knows
// no authority, and could not check a client's certificate.
func nodeBlock(sources []source, others string, tls, ownTLS bool) string {
	rules, text := parseHBA(others), nodesBegin
	for _, s := range sources {
		kind, option := "host", ""
		if refusesPlain, certificate := demands(rules, s.address); tls || refusesPlain {
			kind = "hostssl"
			if certificate != "" && !ownTLS {
				option = " clientcert=" + certificate
			}
		}
		text += fmt.Sprintf("%s replication,postgres %s %v scram-sha-256%s%s%s\n", kind, Login,
			netip.PrefixFrom(s.address, s.address.BitLen()), option, nodeMark, s.of)
	}
	// The role can read every file of the database, so a rule for all users must not let it in.
	namesLogin := func(r hbaRule) bool { return slices.Contains(strings.Split(r[hbaUsers], ","), Login) }
	if !slices.ContainsFunc(rules, namesLogin) {
		text += "host replication,all " + Login + " all reject" + nodeMark + "unless a line of yours names this role\n"
	}
	return text + nodesEnd
}
