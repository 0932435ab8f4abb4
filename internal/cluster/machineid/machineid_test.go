package machineid

import (
	"errors"
	"path"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const (
	inLPAR = "Sequence Code:        00000000000ABCDE\nLPAR Name:            LP1\n"
	onZVM  = "VM00 Name:            N1      \nVM00 Control Program: z/VM    7.3.0\n"
	dmi    = "/sys/class/dmi/id/product_uuid"
)

func put(t *testing.T, files platform.FS, name, text string) {
	t.Helper()
	err := errors.Join(files.MkdirAll(path.Dir(name), 0o755), files.WriteFile(name, []byte(text), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

func TestRead(t *testing.T) {
	t.Parallel()
	const kvm = "VM00 Name: linux-on\nVM00 Control Program: KVM/Linux\nVM00 Extended Name: linux-one\nVM00 UUID: A\n"
	for given, want := range map[string]config.Machine{
		"/proc/sysinfo=" + inLPAR + onZVM: {
			Hypervisor: config.ZVM, Guest: "N1", Partition: "LP1", Serial: "ABCDE",
		},
		"/proc/sysinfo=" + inLPAR + ";/sys/firmware/ocf/cpc_name=C\n": {Partition: "LP1", Serial: "ABCDE", CPC: "C"},
		"/proc/sysinfo=" + kvm + strings.ReplaceAll(onZVM, "VM00", "VM01"): {
			Hypervisor: config.Libvirt, Guest: "linux-one", UUID: "a", Outer: "N1",
		},
		dmi + "=A\n":                        {UUID: "a"},
		dmi + "=0000-00\n":                  {},
		dmi + "=A;/run/systemd/container=x": {},
	} {
		files := platformtest.NewEnv(t).FS
		for file := range strings.SplitSeq(given, ";") {
			name, text, _ := strings.Cut(file, "=")
			put(t, files, name, text)
		}
		if diff := cmp.Diff(want, Read(files)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", given, diff)
		}
	}
}

func FuzzSysinfo(f *testing.F) {
	f.Add(inLPAR + onZVM + "VM01 Name: \xff")
	f.Fuzz(func(t *testing.T, text string) {
		m := parseSysinfo(text)
		for _, name := range []string{m.Guest, m.Outer, m.Partition} {
			if len(name) > maxName || !utf8.ValidString(name) {
				t.Errorf("%q cannot be sent", name)
			}
		}
	})
}

func confWith(t *testing.T, device string) *config.Config {
	t.Helper()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"><fence><method name="m"><device `+device+`/></method></fence>
		</clusternode></clusternodes><fencedevices><fencedevice name="zvm" agent="fence_zvmip" port="N1"/>
		<fencedevice name="iucv" agent="fence_zvm" port="N1"/><fencedevice name="kvm" agent="fence_libvirt" port="a"/>
		<fencedevice name="host" agent="fence_ibmz_host"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

// TestJudge_Stories follows one disk. A step is a verb, its argument, and the verdict that fenced then reaches.
func TestJudge_Stories(t *testing.T) {
	t.Parallel()
	const one, ssi, kvm = `name="zvm" ip="a"`, `name="zvm" ip="a,b"`, `name="kvm" uri="u"`
	const onA = "boot LP1 same; on a same; "
	for name, tc := range map[string]struct{ device, story string }{
		"a copy in another partition": {one, "boot LP1 same; boot DR moved; boot DR moved; boot LP1 same"},
		"a copy on another CPC":       {one, "boot LP1/1 same; boot LP1/2 moved"},
		"a copy at second level":      {one, "boot LP1 same; boot LP1//TEST moved"},
		"a copy with its own z/VM":    {one, "boot LP1 same; boot DR moved; ip c same; ip a moved"},
		"a real recovery":             {one, "boot LP1 same; boot DR moved; confirm - same; boot LP1 moved"},
		"a backup of another node":    {one, "restore LP1 unknown; boot DR moved; boot LP1 same"},
		"a damaged record":            {one, "boot LP1 same; boot DR moved; damage - same"},
		"IUCV stays on its system":    {`name="iucv"`, "boot LP1 same; boot DR same"},
		"a standby partition": {one + `/><device name="host" port="C/LP1,D/LP2"`,
			"boot LP1/1 same; boot LP1/2 moved; boot LP2/2 same; boot DR differs"},
		"a live relocation":         {ssi, onA + "relocate LP2 same; boot LP2 same; boot LP1 same"},
		"a boot on another member":  {ssi, onA + "boot LP2 pending; on b same; boot LP2 same; boot DR moved"},
		"a copy beside SSI":         {ssi, onA + "boot DR pending; on a moved; on b moved"},
		"a copy of an idle guest":   {ssi, onA + "boot DR pending; on none moved"},
		"a member that is added":    {one, "boot LP1 same; boot LP2 moved; ip a,b pending; on b same"},
		"a cloned domain":           {kvm, "uuid 1 unknown; domain a same; uuid 1 unknown; uuid 2 moved"},
		"another domain":            {kvm, "uuid 1 unknown; domain b differs"},
		"a domain of another host":  {kvm, "uuid 1 unknown; on none differs"},
		"a machine that cannot say": {kvm, "uuid 1 unknown; domain a same; uuid 0 unknown"},
	} {
		files, conf := platformtest.NewEnv(t).FS, confWith(t, tc.device)
		for step := range strings.SplitSeq(tc.story, "; ") {
			words := strings.Fields(step)
			if words[0] == "ip" {
				conf = confWith(t, `name="zvm" ip="`+words[1]+`"`)
			}
			v := play(t, files, conf, words[0], words[1])
			got := []string{"unknown", "same", "differs"}[v.Match]
			if v.Moved {
				got = "moved"
			} else if v.Pending {
				got = "pending"
			}
			if fences := v.CheckAgent("fence_zvmip") == nil; got != words[2] ||
				fences != (got == "same" || got == "unknown") {
				t.Errorf("%s, at %q: %s: %+v", name, step, got, v)
			}
		}
	}
}

// play does one step of a story.
func play(t *testing.T, files platform.FS, conf *config.Config, verb, arg string) Verdict {
	t.Helper()
	if verb == "boot" || verb == "uuid" {
		put(t, files, bootPath, "")
	}
	var err error
	switch at := strings.Split(arg+"//", "/"); verb {
	case "boot", "relocate":
		put(t, files, "/proc/sysinfo", onZVM+"LPAR Name: "+at[0]+"\nSequence Code: "+at[1]+"\nVM01 Name: "+at[2])
	case "uuid":
		put(t, files, dmi, arg)
	case "restore":
		was := config.Machine{Hypervisor: config.ZVM, Guest: "N1", Partition: arg}
		put(t, files, RecordPath, string(Facts{}.Export(conf, func(string) config.Machine { return was })))
	case "damage":
		put(t, files, RecordPath, "[{")
	case "confirm":
		err = ConfirmMove(files)
	}
	f := Load(files)
	for _, target := range f.Judge(conf, "n1").Ask {
		switch {
		case verb == "domain", verb == "on" && target.Options.Get("ip") == arg:
			f.Note(target, Reply{Name: arg})
		case verb == "on":
			f.Note(target, Reply{Absent: true})
		}
	}
	f.Learn(conf, "n1")
	if err := errors.Join(err, f.Save(files)); err != nil {
		t.Fatal(err)
	}
	return Check(files, conf, "n1")
}
