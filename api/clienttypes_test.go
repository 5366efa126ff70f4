package api

import (
	"cmp"
	"encoding"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"queend/client"
	"queend/test/harness"
)

// clientSchemas has the types that package client declares itself, because they differ from those of the broker: they
// have private state or methods, serve several routes, are what a command prints, or are plain where the broker's
// validate. Each is listed under the schema that it is encoded as or decoded from, and the types of its fields are
// compared with those of the members.
var clientSchemas = map[string]any{
	"BulkReplayBody":    client.BulkReplay{},
	"DeadLettersAnswer": client.DeadLetters{},
	"EphemeralAck":      client.EphemeralAck{},
	"EphemeralDepth":    client.EphemeralDepth{},
	"EphemeralQueue":    client.EphemeralQueue{},
	"FetchEntry":        client.Position{},
	"FlowKeys":          client.FlowKeyPage{},
	"FlowPolicy":        client.FlowPolicy{},
	"FlowStatus":        client.Flow{},
	"ImportBody":        client.Import{},
	"JobPage":           client.JobPage{},
	"KvAnswer":          client.PreconditionError{},
	"KvOperation":       client.KVOp{},
	"KvPage":            client.KVPage{},
	"KvResult":          client.KVResult{},
	"LockHolder":        client.LockHolder{},
	"LockResult":        client.Permit{},
	"MessagesAnswer":    client.SearchPage{},
	"OffsetEntry":       client.Moment{},
	"PeekedTimer":       client.Timer{},
	"PopAnswer":         client.Claimed{},
	"PositionOperation": client.GroupPosition{},
	"PushedItem":        client.Item{},
	"ReplayBody":        client.SingleReplay{},
	"TimerPage":         client.TimerPage{},
	"TimerResult":       client.TimerResult{},
	"TxnResult":         client.Transacted{},
}

// notJSON lists the structs of package client that are never a body or a response. FailureNotice is a payload.
const notJSON = `AuditQuery BacklogQuery Client Committed Config ConsumeOptions Error Health Lock PartitionQuery Pop
	EphemeralPop FailureNotice FlowKeyQuery JobQuery JobRef QueueConfig QueueErase QueuePurge Search Seek Skip
	Subscription Task TaskHandler TimerOp TimerQuery TimerSelection Transaction WorkQuery
	ChildFailed ChildOutcome EventOptions JobEvent StepError`

// clientFields collects the members of client types, and whether some schema of the type has each of them. A type
// may serve several routes, and then has the members of all.
type clientFields struct {
	all, known map[string]bool // by type and member
	seen       map[string]bool // names of types
}

func (c *clientFields) compare(owner string, t reflect.Type, schema *openapi3.Schema) {
	switch reflect.New(t).Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler:
		return
	}
	switch t.Kind() {
	case reflect.Pointer:
		c.compare(owner, t.Elem(), schema)
	case reflect.Slice:
		if schema.Items != nil {
			c.compare(owner, t.Elem(), schema.Items.Value)
		}
	case reflect.Struct:
		if t.PkgPath() != "queend/api/wire" { // those are the source of their schemas
			c.compareStruct(cmp.Or(t.Name(), owner), t, schema)
		}
	}
}

func (c *clientFields) compareStruct(owner string, t reflect.Type, schema *openapi3.Schema) {
	c.seen[owner] = true
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && tag == "" {
			c.compare(owner, f.Type, schema)
			continue
		}
		if !f.IsExported() || tag == "-" {
			continue
		}
		member := owner + "." + f.Name
		c.all[member] = true
		for name, property := range schema.Properties {
			// A field without a tag is only decoded, and encoding/json ignores case then.
			if name == tag || tag == "" && strings.EqualFold(name, f.Name) {
				c.known[member] = true
				c.compare(member, f.Type, property.Value)
			}
		}
	}
}

func TestTheTypesOfTheClientHaveTheNamesOfTheOpenAPIDocument(t *testing.T) {
	harness.SkipUnderRace(t)
	doc, err := openapi3.NewLoader().LoadFromData(openAPIDocument)
	if err != nil {
		t.Fatal(err)
	}
	fields := clientFields{all: map[string]bool{}, known: map[string]bool{}, seen: map[string]bool{}}
	for name, value := range clientSchemas {
		schema := doc.Components.Schemas[name]
		if schema == nil {
			t.Fatalf("openapi.json has no schema %s", name)
		}
		fields.compare("", reflect.TypeOf(value), schema.Value)
	}
	for member := range fields.all {
		if !fields.known[member] {
			t.Errorf("client.%s has a JSON name that its schema lacks", member)
		}
	}
	for _, name := range clientStructs(t) {
		if fields.seen[name] == slices.Contains(strings.Fields(notJSON), name) {
			t.Errorf("client.%s must be either in clientSchemas or in notJSON", name)
		}
	}
}

// clientStructs returns the names of the exported structs of package client.
func clientStructs(t *testing.T) (names []string) {
	t.Helper()
	paths, err := filepath.Glob("../client/*.go")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files of package client: %v", err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.IsExported() {
				if _, ok := spec.Type.(*ast.StructType); ok {
					names = append(names, spec.Name.Name)
				}
			}
		}
	}
	return names
}
