package ksys

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestTranscripts plays the situations in testdata/transcripts, and compares what the scripts request, log and record.
// A situation begins with "==" and the rule that it shows. -update rewrites the lines that follow those with "<":
//
//	< status active 100 | 2 inoperative   what a command of shortNames answers, and from which second on
//	< config JSON, < counter JSON         changes the settings, or writes CounterFile
//	< flag TEXT                           writes FlagFile: a state, or any other text
//	< lock startksys 30                   another script has held the lock for so many seconds
//	< unlock, < cancel, < signal          the lock is free, stopksys asks the start to give up, SIGTERM arrives
//	< broken read NAME                    that operation on the state folder fails
//	< at 5 ...                            does one of the above at that second
//	< run start                           runs a script; "< wait 60" lets time pass
//
// On another node, the leader is "other", and the other commands have "their-" in front of their names.
// An answer is "missing", "hangs", "refuses TEXT" or a text. "+3" in front of it takes three seconds.
func TestTranscripts(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/transcripts/*.txt")
	if len(files) == 0 {
		t.Fatal("no transcripts")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			var s *situation
			env := platformtest.NewEnv(t)
			for line := range strings.Lines(string(text)) {
				if strings.HasPrefix(line, "== ") {
					s = newSituation(t, env.Env, &out)
				}
				if !strings.HasPrefix(line, "\t") {
					out.WriteString(line)
				}
				if order, found := strings.CutPrefix(line, "< "); found {
					s.obey(strings.TrimSpace(order))
				}
			}
			goldentest.Compare(t, file, out.String())
		})
	}
}

var shortNames = map[string]string{
	"lssrc -s": "status", "lssrc -ls IBM.ConfigRM": "leader", "lsrpdomain": "domain", "lssrc -ls IBM.VMR": "probe",
	"startsrc": "start", "stopsrc": "stop", "clRGinfo": "groups", "clmgr": "clmgr", "ps": "ps",
	"errlogger": "errlogger", "lssrc -ls clstrmgrES": "manager", ScriptDir: "files",
}

// situation is the clock, the commands and the state folder of a script in TestTranscripts.
type situation struct {
	*memory
	*platformtest.Clock
	platform.Runner
	t       *testing.T
	env     platform.Env
	out     io.Writer
	config  Config
	answers map[string]string
	due     map[int]string
	broken  map[string]bool
	locks   int
	signal  context.CancelCauseFunc
}

// situationBegins is second 0 of a situation, in Unix time.
const situationBegins = 100_000

func newSituation(t *testing.T, env platform.Env, out io.Writer) *situation {
	clock := platformtest.NewClock()
	clock.Advance(time.Unix(situationBegins, 0).Sub(clock.Now()))
	return &situation{memory: newMemory(clock), Clock: clock, t: t, env: env, out: out, config: DefaultConfig(),
		due: map[int]string{}, broken: map[string]bool{}, answers: map[string]string{
			"status": "active 100", "leader": "n1", "domain": "Online", "groups": "missing", "ps": "100 1 0:00",
			"their-status": "active 200", "their-domain": "Online", "their-manager": "Current state: ST_INIT",
			"clmgr": `RESTARTCOUNT="1"\nRESTARTINTERVAL="198"`,
		}}
}

func (s *situation) second() int { return int(s.Now().Unix() - situationBegins) }

func (s *situation) say(text string) { fmt.Fprintf(s.out, "\t%d %s\n", s.second(), text) }

func (s *situation) obey(order string) {
	word, rest, _ := strings.Cut(order, " ")
	first, last, _ := strings.Cut(rest, " ")
	number, _ := strconv.Atoi(first)
	switch word {
	case "config":
		if err := json.Unmarshal([]byte(rest), &s.config); err != nil {
			s.t.Fatal(err)
		}
	case "counter":
		s.files[CounterFile] = []byte(rest)
	case "flag":
		text := Flag{Node: "n1.example", State: FlagState(rest), Created: s.Now(), Boot: "-", PID: 1}.Encode()
		if _, ok := ParseFlag(text, s.Now()); !ok {
			text = []byte(rest)
		}
		s.files[FlagFile], s.changed[FlagFile] = text, s.Now()
	case "lock":
		age, _ := strconv.Atoi(last)
		s.holder = fmt.Sprintf("applet=%s\ntime=%d\n", first, s.Now().Unix()-int64(age))
	case "unlock":
		s.holder = ""
	case "cancel":
		s.canceller = true
	case "signal":
		s.signal(errors.New("terminated"))
	case "broken":
		s.broken[rest] = true
	case "at":
		s.due[number] = last
	case "wait":
		s.pass(time.Duration(number) * time.Second)
	case "run":
		s.run(rest)
	default:
		s.answers[word] = rest
	}
}

func (s *situation) pass(d time.Duration) {
	from := s.second()
	s.Advance(d)
	for at := from + 1; at <= s.second(); at++ {
		if order := s.due[at]; order != "" {
			s.obey(order)
		}
	}
}

func (s *situation) Sleep(ctx context.Context, d time.Duration) error {
	if s.pass(d); s.second() > 10_000 {
		s.t.Fatal("the script does not end")
	}
	return ctx.Err()
}

func (s *situation) run(name string) {
	var ctx context.Context
	ctx, s.signal = context.WithCancelCause(s.t.Context())
	var stderr strings.Builder
	env := s.env
	env.Clock, env.Stdout, env.Stderr = s, io.Discard, &stderr
	script := &Script{Name: name, Config: s.config, Env: env, Commands: Commands{Runner: s, Dirs: []string{"/bin"}},
		Store: s, Spare: unusableStore{errFull},
		Self: Identity{Names: []string{"n1"}}, Boot: "boot-1", PID: 7,
		Log: func(l slog.Level, text string) { s.say(platform.LevelName(l) + ": " + text) }}
	before := fmt.Sprint(s.files[FlagFile])
	code := map[string]func(context.Context) int{
		"startup": script.Startup, "start": script.Start, "stop": script.Stop, "monitor": script.Longrun,
		"report": func(ctx context.Context) int {
			return script.run(ctx, (&monitor{Script: script, reportOnly: true}).check)
		},
	}[name](ctx)
	end := fmt.Sprint("exit ", code)
	if text := s.files[FlagFile]; fmt.Sprint(text) != before {
		f, _ := ParseFlag(text, s.Now())
		end += map[bool]string{true: ", no flag", false: fmt.Sprintf(", flag %s of %s", f.State, f.Node)}[text == nil]
	}
	if stderr.Len() > 0 {
		end += ", " + strconv.Quote(stderr.String())
	}
	if s.say(end); s.locks != 0 {
		s.t.Errorf("%s has left %d locks", name, s.locks)
	}
}

// Run answers a command, and records it if it is a request.
func (s *situation) Run(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
	line, name, answer := path.Base(cmd.Path)+" "+strings.Join(cmd.Args[1:], " "), "", ""
	command, key := line, ""
	if path.Base(cmd.Path) == "cl_rsh" {
		command, key = strings.Join(cmd.Args[2:], " "), "their-"
	}
	for prefix, short := range shortNames {
		if strings.HasPrefix(command, prefix) {
			name = short
		}
	}
	key = strings.Replace(key+name, "their-leader", "other", 1)
	if name == "start" || name == "stop" || name == "errlogger" {
		s.say(line)
	}
	for i, part := range strings.Split(s.answers[key], " | ") {
		if first, rest, _ := strings.Cut(part, " "); i == 0 {
			answer = part
		} else if from, _ := strconv.Atoi(first); from <= s.second() {
			answer = rest
		}
	}
	if first, rest, _ := strings.Cut(answer, " "); strings.HasPrefix(first, "+") {
		seconds, _ := strconv.Atoi(first)
		s.pass(time.Duration(seconds) * time.Second)
		answer = rest
	}
	var result platform.Result
	switch word, rest, _ := strings.Cut(answer, " "); {
	case word == "missing":
		return result, fs.ErrNotExist
	case word == "hangs":
		s.pass(cmd.Limit)
		answer, result.TimedOut = rest, true
	case word == "refuses":
		answer, result.ExitCode = rest, 1
	case word == "absent":
		answer = "0513-085"
	case name == "status":
		answer = "IBM.VMR rsct_rm " + rest + " " + word
	case name == "leader":
		answer = "GroupLeader: " + word
	case name == "domain":
		answer = "Name OpState\nd " + word + " 3 No 1 2"
	}
	_, err := io.WriteString(cmd.Stdout, strings.ReplaceAll(answer, `\n`, "\n"))
	return result, err
}

func (s *situation) fault(operation, name string) error {
	if s.broken[operation+" "+name] {
		return fmt.Errorf("%s %s: %w", operation, name, kindError{})
	}
	return nil
}

func (s *situation) Read(name string) ([]byte, time.Time, error) {
	if err := s.fault("read", name); err != nil {
		return s.files[name], time.Time{}, err // A read may fail when it has a part of the file.
	}
	if s.broken["trust "+name] && s.files[name] != nil {
		return nil, time.Time{}, kindError{unsafe: true}
	}
	return s.memory.Read(name)
}

func (s *situation) Create(name string, data []byte) error {
	if s.broken["keep "+name] {
		return fs.ErrExist
	}
	if err := s.fault("create", name); err != nil {
		return err
	}
	return s.memory.Create(name, data)
}

var zeroField = regexp.MustCompile(`"\w+":(0|""|false),?`)

func (s *situation) Replace(name string, data []byte) error {
	if err := s.fault("replace", name); err != nil {
		return err
	}
	if name == CounterFile {
		text := strings.ReplaceAll(zeroField.ReplaceAllString(string(data), ""), `"silence":{}`, "")
		s.say("counter " + strings.NewReplacer(`"`, "", ",}", "}", "\n", "").Replace(text))
	}
	return s.memory.Replace(name, data)
}

func (s *situation) Remove(name string) error {
	err := s.fault("remove", name)
	if err == nil {
		err = s.memory.Remove(name)
	}
	if err == nil && name == CounterFile {
		s.say("no counter")
	}
	return err
}

func (s *situation) Lock(name, note string) (func(), error) {
	err := s.fault("lock", name)
	if err == nil {
		_, err = s.memory.Lock(name, note)
	}
	if err != nil {
		return nil, err
	}
	s.locks++
	return func() { s.locks-- }, nil
}

func (s *situation) Holder(name string) (string, bool, error) {
	note, held, _ := s.memory.Holder(name)
	if err := s.fault("ask", name); err != nil {
		return note, false, err
	}
	return note, held, nil
}
