package alert

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"time"
)

// minKey is the shortest key in bytes that the specification Standard Webhooks 1.0.0 allows.
const minKey = 24

// Sign returns the headers with which a receiver checks a body, by the specification Standard
// Webhooks 1.0.0. keys has one or more, separated by blanks: with two, a receiver can change
// its key at any time. now is the time of this attempt, and id is the same in all of them.
func Sign(keys, id string, now time.Time, body []byte) (map[string]string, error) {
	var signatures []string
	for text := range strings.SplitSeq(keys, " ") {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "whsec_"))
		if err != nil || len(key) < minKey {
			return nil,
				fmt.Errorf("its signing key must have at least %d bytes, in base64; "+
					`"openssl rand -base64 32" generates one`, minKey)
		}
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%d.%s", id, now.Unix(), body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return map[string]string{"webhook-id": id, "webhook-timestamp": fmt.Sprint(now.Unix()),
		"webhook-signature": strings.Join(signatures, " ")}, nil
}
