package rivals

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// units is a systemd. A unit without a Load is loaded, and one without a state is inactive.
type units []platform.Unit

func (units) Running() bool { return true }

func (all units) Describe(_ context.Context, names ...string) (out []platform.Unit, _ error) {
	for _, name := range names {
		if name == "silent.service" {
			return nil, errors.New("no answer")
		}
		u := platform.Unit{Name: name, Load: "not-found"}
		if i := slices.IndexFunc(all, func(u platform.Unit) bool { return u.Name == name }); i >= 0 {
			u = all[i]
		}
		if u.Load == "" {
			u.Load = "loaded"
		}
		if u.Active == "" {
			u.Active = "inactive"
		}
		out = append(out, u)
	}
	return out, nil
}

func TestLook(t *testing.T) {
	t.Parallel()
	const app, data = `<systemd name="a" unit="app"/>`,
		`<fs name="d" device="/dev/v-g/lv" mountpoint="/srv/my data/"/>`
	const mounted = "30 1 253:0 / /mnt rw - ext4 /dev/mapper/v--g-lv rw\n"
	boot := []string{"multi-user.target"}
	postgres := func(wantedBy []string, active string) units {
		const instance = "postgresql@15-main.service"
		return units{{Name: "postgresql.service", OneShot: true, Active: "active", WantedBy: wantedBy,
			Parts: []string{instance}},
			{Name: instance, Active: active, File: "enabled-runtime", WantedBy: []string{"postgresql.service"}}}
	}
	for _, tc := range []struct {
		name, resource, domain string
		units                  units
		fstab, mountinfo       string
		// here is the look, 1 or 2, at which the cluster runs the service on this node; 0 for never.
		here int
		// want matches all findings, each as "verdict text -> fix".
		want string
	}{
		{name: "a stopped unit", resource: app, units: units{{Name: "app.service"}}},
		{name: "a missing unit", resource: app,
			want: `problem app.service is missing on n1: systemd:a cannot start there -> on n1: install.*`},
		{name: "missing where it never runs", resource: app, domain: "only2"},
		{name: "a masked unit", resource: app, units: units{{Name: "app.service", Load: "masked"}},
			want: `problem .* unmask app.service`},
		{name: "an enabled unit", resource: app, units: units{{Name: "app.service", WantedBy: boot}}},
		{name: "a socket", resource: app, units: units{{Name: "app.service", TriggeredBy: []string{"app.socket"}},
			{Name: "app.socket", Active: "active", WantedBy: []string{"sockets.target"}}},
			want: `warning app.socket is active on n1.*`},
		{name: "on the wrong node", resource: app, units: units{{Name: "app.service", Active: "active"}},
			want: `problem app.service is running on n1 outside the cluster.* systemctl stop app.service`},
		{name: "left processes", resource: app,
			units: units{{Name: "app.service", Active: "failed", Processes: []int{7}}},
			want:  `problem app.service is running .* systemctl kill app.service`},
		{name: "the cluster is stopping it", resource: app, units: units{{Name: "app.service", Active: "active"}},
			here: 1},
		{name: "the cluster is starting it", resource: app, units: units{{Name: "app.service", Active: "active"}},
			here: 2},
		{name: "systemd does not answer", resource: `<systemd name="a" unit="silent"/>`,
			want: `unknown cannot check .*: no answer -> `},
		{name: "an init script", resource: `<script name="n" file="/etc/init.d/nginx"/>`, here: 1,
			units: units{{Name: "nginx.service", Active: "active", WantedBy: boot}}},
		{name: "the distribution's Apache", resource: `<apache name="w"/>`, here: 1,
			units: units{{Name: "httpd.service", Active: "active"}},
			want:  `problem httpd.service is running .* apache:w .*`},
		{name: "the distribution's PostgreSQL", resource: `<postgres-8 name="p"/>`, units: postgres(boot, "active"),
			want: `problem postgresql@15-main.service is running.*`},
		{name: "another instance of it",
			resource: `<postgres-8 name="p" config_file="/etc/postgresql/15/shop/postgresql.conf"/>`,
			units:    postgres(boot, "active")},
		{name: "the unit that was learned from the server", units: postgres(nil, "active"),
			resource: `<postgres name="p" data="/var/lib/pgsql/data" systemd_unit="postgresql@15-main"/>`,
			want:     `problem postgresql@15-main.service is running.*`},

		{name: "fstab by the mount point", resource: data,
			fstab: "# /dev/v-g/lv /x\n\nUUID=1 /srv/my\\040data xfs defaults\n",
			want:  `warning line 3 of /etc/fstab on n1 mounts /srv/my data .* fs:d -> on n1: remove.*`},
		{name: "fstab by the device", resource: data, fstab: "/dev/mapper/v--g-lv /mnt xfs\n",
			want: `warning line 1 .*`},
		{name: "fstab by a label", resource: `<fs name="d" device="/dev/sdb" mountpoint="/d"/>`,
			fstab: `LABEL="db" /mnt`,
			want:  `warning line 1 .*`},
		{name: "noauto", resource: data, fstab: "/dev/v-g/lv /mnt xfs ro,noauto\n"},
		{name: "automount", resource: data, fstab: "/dev/v-g/lv /mnt xfs noauto,x-systemd.automount\n",
			want: `warning line 1 .*`},
		{name: "a cluster file system", resource: `<clusterfs name="d" device="/dev/sdb" mountpoint="/d"/>`,
			fstab: "/dev/sdb /d gfs2\n"},
		{name: "mounted on the wrong node", resource: data, mountinfo: mounted,
			want: `problem .* is mounted at /mnt on n1 .* umount /mnt`},
		{name: "mounted on the right one", resource: data, mountinfo: mounted, here: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t).Env
			for file, text := range map[string]string{
				fstab: tc.fstab, "/proc/self/mountinfo": tc.mountinfo, "/run/systemd/system/x": "",
				"/dev/disk/by-label/x": "",
			} {
				if err := errors.Join(env.FS.MkdirAll(path.Dir(file), 0o755),
					env.FS.WriteFile(file, []byte(text), 0o644)); err != nil {
					t.Fatal(err)
				}
			}
			if err := env.FS.Symlink("../../sdb", "/dev/disk/by-label/db"); err != nil {
				t.Fatal(err)
			}
			doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
				<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes>
				<rm><failoverdomains>
				<failoverdomain name="only2" restricted="1"><failoverdomainnode name="n2"/></failoverdomain>
				</failoverdomains>
				<service name="s" domain="`+tc.domain+`">`+tc.resource+`</service></rm></cluster>`))
			if err != nil {
				t.Fatal(err)
			}
			looks := 0
			node := Node{Name: "n1", Env: env, Units: tc.units, Running: func() ([]api.SavedService, error) {
				looks++
				if looks == tc.here {
					return []api.SavedService{{Name: "service:s"}}, nil
				}
				return nil, nil
			}}
			var lines []string
			for _, f := range node.Inspect(t.Context(),
				Claims(config.Decode(doc).Set(resource.Builtin().Clone()), "n1")) {
				lines = append(lines, f.Level.Verdict()+" "+f.Text+" -> "+f.Remedy)
			}
			if got := strings.Join(lines, "\n"); !regexp.MustCompile("^" + tc.want + "$").MatchString(got) {
				t.Errorf("got\n%s\nwant\n%s", got, tc.want)
			}
		})
	}
}
