package api

type ephemeralPushed struct {
	Pushed int `json:"pushed"`
}

type ephemeralPopped struct {
	Queue    string             `json:"queue"`
	Messages []ephemeralMessage `json:"messages"`
}

type ephemeralMessage struct {
	ID        string   `json:"id"`
	Partition string   `json:"partition"`
	Attempts  int      `json:"attempts"`
	Payload   anything `json:"payload"`
}

type ephemeralAcked struct {
	Results []ephemeralOutcome `json:"results"`
}

type ephemeralOutcome struct {
	ID      string `json:"id"`
	Outcome string `json:"outcome" enum:"acked redelivered stale unknown"`
}
