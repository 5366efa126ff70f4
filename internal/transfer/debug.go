package transfer

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/remote"
)

func DebugCommand(c *command.Console) *cli.Command {
	r := remote.New(c, "debug", "OUT", "save the profiles, metrics and settings of a running broker",
		`Writes a CPU profile, a heap profile, the goroutines, the metrics and the
settings of a broker to the new file OUT, a .tar.gz archive. It holds the names
of queues and groups, but no payload or secret. In a cluster it describes the
member at -url. A part that the broker cannot give is named on the standard
error, and the rest is saved. Needs the admin role.`)
	seconds := 10
	r.IntFlag(&seconds, "seconds", "length of the CPU profile, at most 60; 0 leaves it out")
	return r.Action(1, 1, func() int {
		if err := command.InRange("seconds", seconds, 0, 60); err != nil {
			return r.UsageError(err)
		}
		if r.Arg(0) == "" || r.Arg(0) == "-" {
			return r.UsageError(errors.New("OUT must be the name of a file"))
		}
		if err := checkCreatable(r.Arg(0)); err != nil {
			return r.Failed(err)
		}
		ctx, cancel := r.Context(time.Duration(seconds) * time.Second)
		defer cancel()
		var archive []byte
		var err error
		query := url.Values{"seconds": {strconv.Itoa(seconds)}}
		r.Progress().During("profiling the broker", func() {
			archive, err = r.Call(ctx, http.MethodGet, "/internal/debug", query, nil)
		})
		if err != nil {
			return r.Failed(err)
		}
		notes, err := debugNotes(archive)
		if err != nil {
			return r.Failed(fmt.Errorf("the response is not a debug archive: %w", err))
		}
		if err := saveArchive(r.Arg(0), archive); err != nil {
			return r.Failed(err)
		}
		for _, note := range notes {
			r.Note("%s", note)
		}
		return r.Result(map[string]any{"file": r.Arg(0), "notes": notes}, "wrote %s", r.Arg(0))
	})
}

// checkCreatable finds a bad OUT before the time of the profile is spent.
func checkCreatable(path string) error {
	if err := cmp.Or(checkAbsent(path), saveArchive(path, nil)); err != nil {
		return err
	}
	return os.Remove(path)
}

// saveArchive needs no temporary file, because the whole archive has arrived.
func saveArchive(path string, archive []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(archive)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// debugNotes returns what an archive says about its missing parts, and verifies its checksum.
func debugNotes(archive []byte) ([]string, error) {
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return nil, err
	}
	files := tar.NewReader(unzipped)
	for header := new(tar.Header); header.Name != "info.json"; {
		if header, err = files.Next(); err != nil {
			return nil, err
		}
	}
	var info struct{ Notes []string }
	if err := json.NewDecoder(files).Decode(&info); err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, unzipped)
	return info.Notes, err
}
