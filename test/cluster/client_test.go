package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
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
func call(ctx context.Context, method, url string, body, answer any) error {
	return callWith(ctx, method, url, http.Header{}, body, answer)
}

func callWith(ctx context.Context, method, url string, header http.Header, body, answer any) (err error) {
	var text []byte
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header = header
	resp, err := httpClient.Do(req)
	if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" {
		return fmt.Errorf("%w: %w", errUnreached, err)
	}
	if err == nil {
		text, err = io.ReadAll(resp.Body)
		err = errors.Join(err, resp.Body.Close())
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	case resp.StatusCode == http.StatusNoContent:
		return nil
	case resp.StatusCode < 300:
		return json.Unmarshal(text, answer)
	case resp.StatusCode == http.StatusServiceUnavailable && bytes.Contains(text, []byte(`"no_leader"`)):
		return fmt.Errorf("%w: %s", errNoLeader, text)
	case resp.StatusCode == http.StatusServiceUnavailable && bytes.Contains(text, []byte(`"starting: `)):
		return fmt.Errorf("%w: %s", errUnreached, text) // the port is open while the directory is read
	case resp.StatusCode == http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s", errUnknown, text)
	case resp.StatusCode >= 500:
		return fmt.Errorf("%w: %s %s answered %d: %.300s", errDisk, method, url, resp.StatusCode, text)
	}
	return fmt.Errorf("%s %s answered %d: %.300s", method, url, resp.StatusCode, text)
}

// unexplained returns the error of a request, unless the loss of a member or a connection explains it.
func unexplained(err error) error {
	if didNothing(err) || errors.Is(err, errNoAnswer) || errors.Is(err, errUnknown) {
		return nil
	}
	return err
}
