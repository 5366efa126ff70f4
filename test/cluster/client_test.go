package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"queend/test/harness"
)

// The ways in which a request to a cluster under faults may fail.
var (
	errUnreached = errors.New("not reached")                 // nothing was done
	errNoLeader  = errors.New("no_leader")                   // nothing was done
	errNoAnswer  = errors.New("no response")                 // it may take effect at any later time
	errUnknown   = errors.New("503 with an open outcome")    // likewise
	errDisk      = errors.New("the member's disk is faulty") // likewise
)

// didNothing reports whether a failed request certainly has no effect.
func didNothing(err error) bool { return errors.Is(err, errUnreached) || errors.Is(err, errNoLeader) }

// requestLimit is longer than a member waits for a leader, so that clients get to see no_leader.
const requestLimit = 8 * time.Second

var httpClient = http.Client{
	Timeout:   requestLimit,
	Transport: &http.Transport{MaxIdleConnsPerHost: 16, IdleConnTimeout: 5 * time.Second},
}

// call sends a request with a JSON body, unless that is nil, and decodes the response into answer.
func call(ctx context.Context, method, url string, body, answer any, headers ...string) (err error) {
	var text []byte
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	resp, err := harness.Send(ctx, &httpClient, method, url, bytes.NewReader(text), headers...)
	if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" {
		return fmt.Errorf("%w: %w", errUnreached, err)
	}
	text = resp.Body
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	case resp.Status == http.StatusNoContent:
		return nil
	case resp.Status < 300:
		return json.Unmarshal(text, answer)
	case resp.Status == http.StatusServiceUnavailable && bytes.Contains(text, []byte(`"no_leader"`)):
		return fmt.Errorf("%w: %s", errNoLeader, text)
	case resp.Status == http.StatusServiceUnavailable && bytes.Contains(text, []byte(`"starting: `)):
		return fmt.Errorf("%w: %s", errUnreached, text) // the port is open while the directory is read
	case resp.Status == http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s", errUnknown, text)
	case resp.Status >= 500:
		return fmt.Errorf("%w: %s %s answered %d: %.300s", errDisk, method, url, resp.Status, text)
	}
	return fmt.Errorf("%s %s answered %d: %.300s", method, url, resp.Status, text)
}

// unexplained returns the error of a request, unless the loss of a member or a connection explains it.
func unexplained(err error) error {
	if didNothing(err) || errors.Is(err, errNoAnswer) || errors.Is(err, errUnknown) {
		return nil
	}
	return err
}
