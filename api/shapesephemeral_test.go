package api

type ephemeralPushed struct {
	Pushed int `json:"pushed"`
}
