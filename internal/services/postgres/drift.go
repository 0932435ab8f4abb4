// This file has the inspections of the settings: what the copies compare, and what is not active.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform/pgsql"
)

// mayDiffer reports whether a setting depends on the role or the node.
func mayDiffer(name string) bool {
	return belongsToCluster(name) || slices.Contains(nodeSettings, name) || slices.Contains([]string{
		"cluster_name", "ssl_cert_file", "ssl_key_file", "stats_temp_directory", "sync_replication_slots",
	}, name)
}

// digestsSQL lists the settings that are not defaults, and the rules besides those for the standbys. Where our session
// or the agent has a value of its own, that of the files counts. The last row leaves out the rules for the nodes,
// and ignores repetitions and the order among neighbors with the same method.
const digestsSQL = `WITH f AS MATERIALIZED (SELECT * FROM pg_file_settings),
	h AS MATERIALIZED (SELECT *, (type, database, user_name, address, netmask, auth_method, options)::text AS line
		FROM pg_hba_file_rules() WITH ORDINALITY)
	SELECT lower(name), value FROM (SELECT name, boot_val, CASE
		WHEN source IN ('configuration file', 'command line') AND name <> 'restore_command' THEN reset_val
		WHEN source NOT IN ('default', 'override', 'environment variable') THEN
			(SELECT f.setting FROM f WHERE lower(f.name) = lower(s.name) ORDER BY seqno DESC LIMIT 1)
		END AS value FROM pg_settings s) x WHERE value <> coalesce(boot_val, '')
	UNION ALL SELECT 'pg_hba.conf', string_agg(line, '' ORDER BY ordinality) FROM h
		WHERE user_name <> '{` + Login + `}'
	UNION ALL SELECT '` + resource.ClientsDigest + `', string_agg(line, '' ORDER BY run, line COLLATE "C")
		FROM (SELECT DISTINCT line, count(*) FILTER (WHERE begins) OVER (ORDER BY ordinality) AS run
		FROM (SELECT *, method <> lag(method) OVER (ORDER BY ordinality) AS begins
		FROM h, concat(auth_method, options) method
		WHERE type <> 'local' AND database <> '{replication}' AND user_name <> '{` + Login + `}'
		AND address NOT IN ('127.0.0.1', '::1', 'localhost', 'samehost') AND NOT EXISTS (SELECT FROM h node
			WHERE node.user_name = '{` + Login + `}' AND (node.address, node.netmask) = (h.address, h.netmask))
		) clients) runs`

// inspectDigests reports the settings that should be the same on all copies.
func (cf settings) inspectDigests(ctx context.Context, _ bool, found *resource.Health) {
	rows, err := cf.sql.query(ctx, digestsSQL)
	if err != nil {
		return
	}
	for _, row := range rows {
		if !mayDiffer(row[0]) {
			sum := crc32.ChecksumIEEE([]byte(row[1]))
			found.Digests = append(found.Digests, resource.Digest{Name: row[0], Sum: sum})
		}
	}
	taken, _, _ := strings.Cut(cf.call.ReadText(cf.appliedFile()), "\n")
	if sum, err := strconv.ParseUint(taken, 10, 32); err == nil {
		found.Digests = append(found.Digests, resource.Digest{Name: SharedDigest, Sum: uint32(sum)})
	}
	slices.SortFunc(found.Digests, func(a, b resource.Digest) int { return cmp.Compare(a.Name, b.Name) })
}

// faultsSQL lists what keeps the files from taking effect: a kind, a name, and a place. pg_file_settings has the
// same error for a wrong value and for one that needs a restart. Reading it sets pending_restart for the second kind,
// but nothing clears that flag when the line is removed again.
const faultsSQL = `WITH f AS MATERIALIZED (
		SELECT *, lower(coalesce(name, substring(error, '"(.*)"'))) AS key FROM pg_file_settings)
	SELECT CASE WHEN key IN (SELECT lower(name) FROM pg_settings WHERE pending_restart)
		THEN 'pending' ELSE 'wrong' END, key,
	 format('%%s, line %%s: %%s', sourcefile, sourceline, concat_ws(': ', name, error))
		FROM f WHERE error IS NOT NULL
	UNION ALL SELECT 'overridden', a.key, b.sourcefile FROM f a JOIN f b ON b.key = a.key AND b.seqno > a.seqno
		WHERE a.sourcefile = %s AND b.setting <> a.setting
	UNION ALL SELECT 'wrong', '', format('%%s, line %%s: %%s', current_setting('hba_file'), line_number, error)
		FROM pg_hba_file_rules WHERE type IS NULL`

// inspectSettings reports the settings and rules that are not active.
func (cf settings) inspectSettings(ctx context.Context, _ bool, found *resource.Health) {
	report := func(text, remedy string) {
		found.Problems = append(found.Problems, resource.Problem{Kind: SettingsNotInForce, Text: text, Remedy: remedy})
	}
	if _, why, _ := strings.Cut(cf.call.ReadText(cf.appliedFile()), "\n"); why != "" {
		report("has not applied settings from cluster.conf: "+why,
			`correct them with "haobox postgres", or fix the node and restart its instance`)
	}
	rows, _ := cf.sql.query(ctx, fmt.Sprintf(faultsSQL, pgsql.Literal(cf.call.Env.FS.Path(cf.sharedFile()))))
	byKind := map[string][]string{}
	for _, row := range rows {
		switch {
		case row[0] == "wrong":
			byKind[row[0]] = append(byKind[row[0]], row[2])
		case row[1] != "hot_standby": // launchOptions may turn it off for a primary, which does not use it
			byKind[row[0]] = append(byKind[row[0]], row[1])
		}
	}
	names := func(kind string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(byKind[kind]))), ", ")
	}
	if wrong := byKind["wrong"]; wrong != nil {
		report("would fail to restart because of "+wrong[0], "correct that line, and reload the server")
	}
	if list := names("overridden"); list != "" {
		report("has ALTER SYSTEM settings that override cluster.conf: "+list,
			"run ALTER SYSTEM RESET for each on that node, and reload the server")
	}
	if list := names("pending"); list != "" {
		found.Problems = append(found.Problems, resource.Problem{Kind: PendingRestart, Minor: true,
			Text: "has a pending restart for " + list, Remedy: `restart all instances with "haobox service restart"`})
	}
}
