package hmcsim

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file answers the HMC's Web Services API. A client logs on and gets a session. It then lists machines (CPCs) and
// their partitions (LPARs), and starts operations on partitions. Each operation is a job that the client polls. An
// error has an HTTP status and the API's numeric reason code.
//
// A machine in DPM mode has the operations start and stop, and one in classic mode has all the others. An operation is
// also called a task. h.happens reports whether an injected fault is due, and uses it up.

// Limits of our own choice.
const (
	// maxBody bounds the body of a request, in bytes.
	maxBody = 64 << 10
	// maxSessions and maxJobs bound what clients can leave behind.
	maxSessions = 1000
	maxJobs     = 1000
)

type session struct {
	user *User
	used time.Time
}

// job is an operation that a client has started. Its body is the answer to GET.
type job struct {
	user *User
	body object
}

// object is a JSON object.
type object = map[string]any

// answer is an HTTP status with a body, which may be nil.
type answer struct {
	status int
	body   object
}

func refuse(status, reason int, message string) answer {
	return answer{status, object{"http-status": status, "reason": reason, "message": message}}
}

func notFound() answer {
	return refuse(http.StatusNotFound, 1, "The URI does not designate an object that the user can access.")
}

// call is a request of a client.
type call struct {
	*http.Request
	body struct {
		UserID   string `json:"userid"`
		Password string `json:"password"`
		Force    bool   `json:"force"`
	}
	user *User
	// lost says that the client gets no answer.
	lost bool
}

// ServeHTTP answers a request of the Web Services API.
func (h *HMC) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{Request: r}
	a := refuse(http.StatusBadRequest, 9, "The request body is not valid JSON.")
	text, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &c.body)
	}
	if err == nil {
		a = h.answer(c)
	}
	if c.lost {
		panic(http.ErrAbortHandler) // This is how net/http closes a connection.
	}
	if a.body == nil {
		w.WriteHeader(a.status)
		return
	}
	if a.status >= http.StatusBadRequest {
		a.body["request-method"], a.body["request-uri"] = r.Method, r.URL.RequestURI()
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(a.status)
	_ = json.NewEncoder(w).Encode(a.body) // The client may be gone.
}

func (h *HMC) answer(c *call) answer {
	h.mu.Lock()
	defer h.mu.Unlock()
	path, token := c.URL.Path, c.Header.Get("X-API-Session")
	if c.Method == "POST" && path == "/api/sessions" {
		return h.logOn(c)
	}
	h.expire()
	if h.happens(faultExpire) {
		clear(h.sessions)
	}
	s := h.sessions[token]
	switch {
	case token == "":
		return refuse(http.StatusForbidden, 4, "The request has no X-API-Session header.")
	case s == nil:
		return refuse(http.StatusForbidden, 5, "The session is not valid.")
	}
	s.used, c.user = h.clock.Now(), s.user
	switch {
	case c.Method == "DELETE" && path == "/api/sessions/this-session":
		delete(h.sessions, token)
		return answer{status: http.StatusNoContent}
	case strings.HasPrefix(path, "/api/jobs/"):
		return h.serveJob(c)
	case c.Method == "GET":
		return h.get(c)
	case c.Method == "POST":
		return h.operate(c)
	}
	return notFound()
}

// expire ends the sessions that have been idle for too long.
func (h *HMC) expire() {
	for token, s := range h.sessions {
		if h.clock.Now().Sub(s.used) >= cmp.Or(h.cfg.SessionLimit, DefaultSessionLimit) {
			delete(h.sessions, token)
		}
	}
}

func (h *HMC) logOn(c *call) answer {
	h.expire()
	i := slices.IndexFunc(h.cfg.Users, func(u User) bool {
		return u.Name == c.body.UserID && u.Password == c.body.Password
	})
	switch {
	case i < 0:
		h.counts.Refused++
		return refuse(http.StatusForbidden, 0, "The user ID or the password is not valid.")
	case len(h.sessions) >= maxSessions:
		return refuse(http.StatusServiceUnavailable, 3, "There are too many sessions.")
	}
	token := rand.Text()
	h.sessions[token] = &session{&h.cfg.Users[i], h.clock.Now()}
	return answer{http.StatusOK, object{"api-session": token, "notification-topic": "objects",
		"job-notification-topic": "jobs", "session-credential": rand.Text(),
		"api-major-version": 4, "api-minor-version": 1}}
}

// sees reports whether a user has access to a partition. A user without a list of objects sees all of them.
func (u *User) sees(l *lpar) bool { return len(u.Objects) == 0 || slices.Contains(u.Objects, l.plug()) }

// get answers with a machine, a partition, or a list of them.
func (h *HMC) get(c *call) answer {
	// lists has the objects by the path of their list.
	lists := map[string][]object{"/api/cpcs": {}}
	for _, m := range h.cpcs {
		partitions := []object{}
		for _, l := range h.lpars {
			if l.cpc == m && c.user.sees(l) {
				partitions = append(partitions, object{"name": l.Name, "object-uri": l.uri, "status": h.shown(l)})
			}
		}
		if len(partitions) > 0 || len(c.user.Objects) == 0 {
			lists[m.uri+"/"+m.kind()] = partitions
			lists["/api/cpcs"] = append(lists["/api/cpcs"],
				object{"name": m.Name, "object-uri": m.uri, "status": m.shown(), "dpm-enabled": m.DPM})
		}
	}
	path := c.URL.Path
	if list, ok := lists[path]; ok { // The answer has the list under the last element of its path.
		filter, err := regexp.Compile("^(?:" + cmp.Or(c.URL.Query().Get("name"), ".*") + ")$")
		if err != nil {
			return refuse(http.StatusBadRequest, 14, "The name is not a regular expression.")
		}
		list = slices.DeleteFunc(list, func(o object) bool { return !filter.MatchString(o["name"].(string)) })
		return answer{http.StatusOK, object{path[strings.LastIndex(path, "/")+1:]: list}}
	}
	for _, list := range lists {
		if i := slices.IndexFunc(list, func(o object) bool { return o["object-uri"] == path }); i >= 0 {
			return answer{http.StatusOK, list[i]}
		}
	}
	return notFound()
}

// operate starts a job.
func (h *HMC) operate(c *call) answer {
	uri, task, _ := strings.Cut(c.URL.Path, "/operations/")
	i := slices.IndexFunc(h.lpars, func(l *lpar) bool { return l.uri == uri && c.user.sees(l) })
	if i < 0 || !h.lpars[i].cpc.has(task) {
		return notFound()
	}
	l := h.lpars[i]
	// In classic mode, a partition with a running operating system is changed only by force. In DPM mode, a partition
	// that is active cannot be started, and one that is not cannot be stopped.
	needsForce := !l.cpc.DPM && l.loaded && !l.paused
	alreadyDone := l.cpc.DPM && l.activated == (task == "start")
	h.counts.Operations++
	switch {
	case !slices.Contains(c.user.Tasks, task):
		return refuse(http.StatusForbidden, 1, "The user does not have the permission for this task.")
	case !l.cpc.lost.IsZero(): // The HMC has lost its link to the machine.
		return refuse(http.StatusConflict, 6, "The state of the CPC does not allow the operation.")
	case l.task != "" || h.happens(faultBusy):
		return refuse(http.StatusConflict, 2, "The partition is busy with another operation.")
	case alreadyDone, needsForce && !c.body.Force:
		return refuse(http.StatusConflict, 1, "The state of the partition does not allow the operation.")
	case h.ctx.Err() != nil:
		return refuse(http.StatusServiceUnavailable, 3, "The HMC takes no more jobs.")
	}
	h.lastJob++
	delete(h.jobs, jobURI(h.lastJob-maxJobs)) // Some clients never delete their jobs, so the oldest one is dropped.
	uri, j := jobURI(h.lastJob), &job{c.user, object{"status": "running"}}
	h.jobs[uri] = j
	h.begin(l, task) // This reserves the partition until work ends.
	fails, lies := h.happens(faultJobFails), h.happens(faultJobLies)
	h.running.Go(func() { h.work(j, l, fails, lies) })
	c.lost = h.happens(faultLostAnswer)
	return answer{http.StatusAccepted, object{"job-uri": uri}}
}

func jobURI(n int) string { return fmt.Sprint("/api/jobs/job-", n) }

// has reports whether a task exists in the mode of a machine.
func (c *cpc) has(task string) bool {
	return slices.Contains(Tasks(), task) && c.DPM == (task == "start" || task == "stop")
}

// work runs a job. With fails, the job reports an error, and with lies it reports success. It changes nothing in
// either case.
func (h *HMC) work(j *job, l *lpar, fails, lies bool) {
	err := h.clock.Sleep(h.ctx, h.cfg.JobTime)
	if fails {
		err = errors.New("the support element reports a failure")
	}
	skipped := err != nil || lies
	if !skipped {
		err = h.finish(h.ctx, l)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if skipped { // Otherwise finish has ended the reservation.
		h.release(l)
	}
	j.body = object{"status": "complete", "job-status-code": http.StatusNoContent}
	if err != nil {
		j.body = object{"status": "complete", "job-status-code": http.StatusInternalServerError,
			"job-reason-code": 263, "job-results": object{"message": "The operation failed: " + err.Error()}}
	}
}

// serveJob shows a job to the user who has started it, or deletes it once it is complete.
func (h *HMC) serveJob(c *call) answer {
	j := h.jobs[c.URL.Path]
	switch {
	case j == nil || j.user != c.user, c.Method != "GET" && c.Method != "DELETE":
		return notFound()
	case c.Method == "GET":
		return answer{http.StatusOK, j.body}
	case j.body["status"] != "complete":
		return refuse(http.StatusConflict, 40, "The job has not ended.")
	}
	delete(h.jobs, c.URL.Path)
	return answer{status: http.StatusNoContent}
}
