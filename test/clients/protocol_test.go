package clients

// command is what a test tells a driver to do. Do is one of the cases of goDriver.do.
type command struct {
	Do    string `json:"do"`
	Queue string `json:"queue"`
	Group string `json:"group,omitempty"`
	Jobs  bool   `json:"jobs"` // use the client's call for job queues, or declare one

	Options map[string]any `json:"options"`
	ID      string         `json:"id,omitempty"`    // of a job, a timer or a lock
	JobID   string         `json:"jobId,omitempty"` // of what a push or a timer makes
	IDs     []string       `json:"ids,omitempty"`
	State   string         `json:"state,omitempty"`

	Payloads   []int             `json:"payloads,omitempty"`
	Partition  string            `json:"partition,omitempty"`
	Name       string            `json:"name,omitempty"`
	Headers    map[string]string `json:"headers,omitempty"`
	MS         int               `json:"ms,omitempty"` // the delay of a push or a timer
	Replace    bool              `json:"replace,omitempty"`
	Priority   int               `json:"priority,omitempty"`
	TTLSeconds int               `json:"ttlSeconds,omitempty"` // of a timer's job or a lock

	Concurrency  int     `json:"concurrency,omitempty"`
	LeaseSeconds int     `json:"leaseSeconds,omitempty"`
	Names        []named `json:"names,omitempty"` // the worker has handlers for these and no others
}

type named struct {
	Name      string `json:"name"`
	Retries   *int   `json:"retries,omitempty"`
	TimeoutMS int    `json:"timeoutMs,omitempty"`
}

type answer struct {
	Error  string   `json:"error,omitempty"`
	IDs    []string `json:"ids,omitempty"`
	State  string   `json:"state,omitempty"`
	Result any      `json:"result,omitempty"`
	Texts  []string `json:"texts,omitempty"` // the errors and warnings that the client has reported, or a job's history

	Duplicates []bool `json:"duplicates,omitempty"` // by pushed job
}

// question is what a handler, or the block under a lock, asks its test.
type question struct {
	ID   string  `json:"id"`
	Name string  `json:"name"`
	Data float64 `json:"data"`
	Text string  `json:"text"` // the payload as the handler has got it, with all its digits
	Note string  `json:"note"` // the outcome of the last action
}

// action is the answer to a question. Do is one of the cases of goDriver.handle or goDriver.locked.
type action struct {
	Do    string `json:"do"`
	Value any    `json:"value"`
	MS    int    `json:"ms,omitempty"`
	To    string `json:"to,omitempty"` // a queue
	ID    string `json:"id,omitempty"` // of the job that is pushed, or of the timer that is cancelled

	Lines   []string `json:"lines,omitempty"`   // to log first, without waiting
	Replace bool     `json:"replace,omitempty"` // for the job that is pushed
}
