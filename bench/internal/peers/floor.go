package peers

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"

	"queend/bench/internal/cli"
	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// ServeFloorName is the hidden command with which bench starts itself as the floor.
const ServeFloorName = "serve-floor"

// floor is the smallest server that could acknowledge pushes as the broker does: the same HTTP
// server, the same request and response sizes, and the same durability. It shows the best push
// rate that the machine allows.
type floor struct{ pusherHTTP }

// newFloor describes a floor on dir.
func newFloor(w *Factory, dir string, s load.Shape) (load.System, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	answer := filepath.Join(dir, "answer")
	if err := os.WriteFile(answer, exampleAnswer(s.Batch), 0o600); err != nil {
		return nil, err
	}
	p := &process.Process{Dir: dir, Target: client.NewTarget(), Health: "/health", Args: func(port string) (string, []string, []string) {
		return self, []string{ServeFloorName, "-port", port, "-file", filepath.Join(dir, "log"), "-answer", answer}, nil
	}}
	return &floor{newPusher(p, s)}, nil
}

func (f *floor) Promise() string {
	return "no broker: fasthttp with the broker's settings appends the body to one file and answers after fdatasync, which requests that wait at the same moment share; parses nothing, keeps nothing in memory, answers as many bytes as the broker"
}

func (f *floor) Ordered() bool { return true }

func (f *floor) Open(context.Context, int) error { return nil }

func (f *floor) Consumer(context.Context, int, load.Consumption) (load.Consumer, error) {
	return nil, &load.MissingError{Why: "a floor keeps messages and does not deliver them"}
}

// Audit reads the bodies back from the file.
func (f *floor) Audit(_ context.Context, _ int, message func([]byte) error) error {
	file, err := os.Open(filepath.Join(f.process.Dir, "log"))
	if err != nil {
		return err
	}
	defer file.Close()
	in := bufio.NewReaderSize(file, 1<<20)
	for {
		switch text, err := in.ReadSlice('p'); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return err
		case !bytes.HasSuffix(text, []byte(`"p`)):
			continue
		}
		if next, err := in.Peek(len(payloadAfterP)); err != nil || !bytes.Equal(next, payloadAfterP) {
			continue
		}
		payload, err := in.Peek(len(payloadAfterP) + len(f.payload))
		if err != nil {
			return err
		}
		if err := message(payload[len(payloadAfterP):]); err != nil {
			return err
		}
	}
}

// payloadAfterP is the text between the p of "payload" and the payload itself.
var payloadAfterP = []byte(`ayload":`)

// RunServeFloor runs the floor's server until ctx ends.
func RunServeFloor(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet(ServeFloorName, flag.ContinueOnError)
	flags.SetOutput(out)
	port := flags.String("port", "0", "where to listen on loopback")
	file := flags.String("file", "", "file that takes the bodies")
	answerFile := flags.String("answer", "", "file that holds the answer")
	if err := flags.Parse(args); err != nil {
		return &cli.UsageError{Err: err}
	}
	answer, err := os.ReadFile(*answerFile)
	if err != nil {
		return err
	}
	log, err := openAppender(*file)
	if err != nil {
		return err
	}
	defer log.close()
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", *port))
	if err != nil {
		return err
	}
	server := floorServer(log, answer)
	go func() {
		<-ctx.Done()
		_ = server.Shutdown()
	}()
	return server.Serve(ln)
}

// floorServer has the settings of the broker's HTTP server. It only stores the body of a push
// and sends a fixed response.
func floorServer(log *appender, answer []byte) *fasthttp.Server {
	return &fasthttp.Server{
		Handler: func(ctx *fasthttp.RequestCtx) {
			if ctx.IsGet() {
				return // health check: 200
			}
			if err := log.append(ctx.PostBody()); err != nil {
				ctx.Error(err.Error(), fasthttp.StatusInternalServerError)
				return
			}
			ctx.SetStatusCode(fasthttp.StatusCreated)
			ctx.SetContentType("application/json")
			ctx.Response.SetBodyRaw(answer)
		},
		ReadBufferSize:               16 << 10,
		ReadTimeout:                  30 * time.Second,
		WriteTimeout:                 60 * time.Second,
		IdleTimeout:                  180 * time.Second,
		MaxRequestBodySize:           64 << 20,
		ReduceMemoryUsage:            true,
		NoDefaultServerHeader:        true,
		NoDefaultContentType:         true,
		DisablePreParseMultipartForm: true,
		CloseOnShutdown:              true,
	}
}

// appender appends to a file with group commit: data that arrives during a sync shares the next
// write and sync.
type appender struct {
	file *os.File
	wake chan struct{}

	mu   sync.Mutex
	next *group // collects the data for the next write
	done chan struct{}
}

// group is the data of one write and sync.
type group struct {
	data   []byte
	synced chan struct{} // closed when it is on disk, or failed
	err    error
}

func newGroup(data []byte) *group { return &group{data: data, synced: make(chan struct{})} }

// openAppender creates the file and starts to write.
func openAppender(path string) (*appender, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	a := &appender{file: file, wake: make(chan struct{}, 1), next: newGroup(nil), done: make(chan struct{})}
	go a.run()
	return a, nil
}

// append returns when data is on disk.
func (a *appender) append(data []byte) error {
	a.mu.Lock()
	g := a.next
	g.data = append(g.data, data...)
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default: // a wake-up is already pending and covers this group
	}
	<-g.synced
	return g.err
}

// run writes one group after the other.
func (a *appender) run() {
	defer close(a.done)
	var spare []byte
	for range a.wake {
		a.mu.Lock()
		g := a.next
		a.next = newGroup(spare[:0])
		a.mu.Unlock()
		if _, g.err = a.file.Write(g.data); g.err == nil {
			g.err = syscall.Fdatasync(int(a.file.Fd()))
		}
		close(g.synced)
		spare = g.data
	}
}

// close stops the writer. No append may follow.
func (a *appender) close() {
	close(a.wake)
	<-a.done
	_ = a.file.Close()
}

// exampleAnswer has the size and shape of the broker's response to a push.
func exampleAnswer(batch int) []byte {
	answer := []byte{'['}
	for i := range batch {
		if i > 0 {
			answer = append(answer, ',')
		}
		answer = append(answer, fmt.Sprintf(`{"index":%d,"message_id":"%s","transaction_id":"%s","queueName":"%s","status":"queued","offset":%d}`,
			i, load.IdHole, load.IdHole, Queue, 10000+i)...)
	}
	return append(answer, ']')
}
