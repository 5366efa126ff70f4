package header

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
)

// JobName returns the name that a client has given to a job, or "". Of several the last counts, as for a worker.
func JobName(headers []byte) string {
	var known struct {
		Name string `json:"queen:job"`
	}
	if len(headers) == 0 || json.Unmarshal(headers, &known, asStored) != nil {
		return ""
	}
	return known.Name
}

var asStored = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
