// This file has the part of the status check that looks at the settings. It reports a digest (a checksum) of each
// setting, so that differences between the instances can be found, and the settings that are in the files but not
// active. The queries are expensive, so their results are kept until the stamp changes: a text made of the time of the
// last reload and of the size, time and owner of each configuration file.
//
// The same check repairs the "guard": a line in the administrator's postgresql.conf that makes a start of the server
// outside the cluster fail.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/pgsql"
)

// mayDiffer reports whether a setting depends on the role or the node.
func mayDiffer(name string) bool {
	return belongsToCluster(name) || slices.Contains(nodeSettings, name) || slices.Contains([]string{
		"cluster_name", "ssl_cert_file", "ssl_key_file", "stats_temp_directory", "sync_replication_slots",
	}, name)
}

// digestsSQL returns rows of a name and a value, from three queries:
//
//  1. One row for each setting that differs from its default. Where our session or the agent has a value of its own,
//     the last one in the files counts.
//  2. One row with all rules of pg_hba.conf, except those for Login, the role of the standbys.
//  3. One row with only the rules for clients, so without those for local connections, for replication and for the
//     addresses of the nodes. Neighboring rules with the same method form a "run". Their order and repetitions make no
//     difference to a client, so each run is sorted and has each rule once.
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

// driftInterval is how long driftState is valid while no file changes. Our choice. It covers what a stamp cannot
// see, such as a list of users to which pg_hba.conf refers.
const driftInterval = 5 * time.Minute

// driftState has the last results of what depends only on the configuration. They cost more than the rest of a check.
type driftState struct {
	// files are those that the server reads, and the folders that it includes.
	files []string
	// stamp is their stamp from just before the queries. It is "" if something has failed or is wrong.
	stamp string
	// due is when the queries are repeated even if the stamp is the same.
	due time.Time
	// digests and faults are the rows of digestsSQL and faultsSQL.
	digests, faults [][]string
	// unprotected says why the server cannot replicate over verified TLS, or is "".
	unprotected string
}

// inspectConfiguration reports on the guard and the settings. It looks at them again only if the server has reloaded,
// or a file has changed.
func (cf settings) inspectConfiguration(ctx context.Context, standby bool, found *resource.Health) {
	const columns = 1 // The row has that many even after an error; they are empty then.
	row, err := cf.sql.routineRow(ctx, columns, "SELECT pg_conf_load_time()")
	loadedAt := row[0]
	known := cf.sql.cache.driftState
	unchanged := err == nil && known.stamp == cf.stampOf(loadedAt, known.files)
	if !unchanged || !cf.call.Env.Clock.Now().Before(known.due) {
		known = cf.readConfiguration(ctx, loadedAt, standby, found)
		cf.sql.cache.driftState = known
	}
	cf.reportDigests(known.digests, found)
	cf.reportFaults(known.faults, found)
	reportUnprotected(known.unprotected, found)
}

// readConfiguration inspects the guard, and asks the server. It takes the stamp first, so the next check notices a
// change that happens meanwhile.
func (cf settings) readConfiguration(
	ctx context.Context, loadedAt string, standby bool, found *resource.Health,
) driftState {
	d := driftState{files: cf.configurationFiles(), due: cf.call.Env.Clock.Now().Add(driftInterval)}
	stamp, problems := cf.stampOf(loadedAt, d.files), len(found.Problems)
	newGuard(cf.action).inspect(ctx, standby, found)
	guarded := len(found.Problems) == problems // The guard has added no problem.
	d.unprotected = cf.refreshTLS()
	var digestsErr, faultsErr error
	d.digests, digestsErr = cf.sql.query(ctx, digestsSQL)
	shared := pgsql.Literal(cf.call.Env.FS.Path(cf.sharedFile()))
	d.faults, faultsErr = cf.sql.query(ctx, fmt.Sprintf(faultsSQL, shared))
	// A result with a wrong setting gets no stamp, so the next check asks again. The cause may be one that no stamp
	// covers, such as a missing locale, and its repair must show at once.
	wrong := slices.ContainsFunc(d.faults, func(row []string) bool { return row[0] == "wrong" })
	complete := digestsErr == nil && faultsErr == nil && cf.call.Shortage() == nil
	faultless := guarded && !wrong
	if complete && faultless {
		d.stamp = stamp
	}
	return d
}

// configurationFiles returns driftState.files. pg_hba.conf includes files with the same words as postgresql.conf.
func (cf settings) configurationFiles() []string {
	all := []string{cf.confFile(), cf.sharedFile(), cf.run + "/" + slotSyncSwitch, cf.run + "/" + slotSyncFile,
		cf.data + "/postgresql.conf", newGuard(cf.action).recordFile()}
	roots := []string{cf.dir.config(), cf.data + "/postgresql.auto.conf", cf.dir.hbaFile()}
	// The files are read with the rights of the server's user, who could plant links. The call fails only if this
	// process cannot act as that user; the list is then shorter, and driftInterval limits the delay.
	_ = cf.asOwner(func() error {
		for _, file := range roots {
			all = append(all, servers.PostgresFiles(cf.call, file)...)
		}
		return nil
	})
	return all
}

// stampOf returns a text that changes with a reload and with each of the files. A missing file has a stamp too.
func (cf settings) stampOf(loadedAt string, files []string) string {
	stamp := fmt.Appendln(nil, loadedAt)
	for _, file := range files {
		stamp = append(stamp, '\n')
		info, err := cf.call.Env.FS.Stat(file)
		if err != nil {
			continue
		}
		stamp = fmt.Append(stamp, info.Size(), info.ModTime().UnixNano(), uint32(info.Mode()))
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			stamp = fmt.Append(stamp, " ", st.Ino, st.Uid, st.Gid)
		}
	}
	return string(stamp)
}

// reportDigests reports the settings that should be the same on all instances.
func (cf settings) reportDigests(rows [][]string, found *resource.Health) {
	if rows == nil {
		return
	}
	for _, row := range rows {
		name, value := row[0], row[1]
		setByAgent := name == "ssl" && cf.hasOwnTLS()
		if !mayDiffer(name) && !setByAgent {
			sum := crc32.ChecksumIEEE([]byte(value))
			found.Digests = append(found.Digests, resource.Digest{Name: name, Sum: sum})
		}
	}
	// The first line of appliedFile is the checksum of the settings from cluster.conf that were last applied.
	applied, _, _ := strings.Cut(cf.call.ReadText(cf.appliedFile()), "\n")
	if sum, err := strconv.ParseUint(applied, 10, 32); err == nil {
		found.Digests = append(found.Digests, resource.Digest{Name: SharedDigest, Sum: uint32(sum)})
	}
	slices.SortFunc(found.Digests, func(a, b resource.Digest) int { return cmp.Compare(a.Name, b.Name) })
}

// faultsSQL lists what keeps the files from taking effect: a kind ("wrong", "pending" or "overridden"), the name of
// the setting, and a place. It is a format, whose argument is the quoted path of the file with the settings from
// cluster.conf.
//
// pg_file_settings has the same error for a wrong value and for one that needs a restart. Reading it sets
// pending_restart for the second kind, but nothing clears that flag when the line is removed again.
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

// reportFaults reports the settings and rules that are not active.
func (cf settings) reportFaults(rows [][]string, found *resource.Health) {
	report := func(text, remedy string) {
		found.Problems = append(found.Problems, resource.Problem{Kind: SettingsNotInForce, Text: text, Remedy: remedy})
	}
	// appliedFile has a second line only if some settings could not be applied. It gives the reason.
	if _, why, _ := strings.Cut(cf.call.ReadText(cf.appliedFile()), "\n"); why != "" {
		report("has not applied settings from cluster.conf: "+why,
			`correct them with "haobox postgres", or fix the node and restart its instance`)
	}
	byKind := map[string][]string{}
	for _, row := range rows {
		kind, name, place := row[0], row[1], row[2]
		switch {
		case kind == "wrong":
			byKind[kind] = append(byKind[kind], place)
		case name != "hot_standby": // The agent may turn it off at the start of a primary, which does not use it.
			byKind[kind] = append(byKind[kind], name)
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
		found.Problems = append(found.Problems, resource.Problem{Kind: agents.PendingRestart, Minor: true,
			Text: "has a pending restart for " + list, Remedy: `restart all instances with "haobox service restart"`})
	}
}
