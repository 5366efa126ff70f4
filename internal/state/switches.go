package state

import "queend/internal/disk/codec"

// Switches are what an operator has turned off. In the zero value everything is on.
type Switches struct {
	NoKV         bool `dump:"noKv"`         // the key-value store and locks
	NoScheduling bool `dump:"noScheduling"` // new timers
	NoFiring     bool `dump:"noFiring"`     // due timers stay pending
}

// SwitchesSet replaces the switches.
type SwitchesSet struct{ Switches }

func (v *SwitchesSet) encode(e *codec.Encoder) {
	e.Byte(kindSwitches)
	e.Bool(v.NoKV)
	e.Bool(v.NoScheduling)
	e.Bool(v.NoFiring)
}

func (v *SwitchesSet) decode(d *codec.Decoder) { v.Switches = Switches{d.Bool(), d.Bool(), d.Bool()} }

func (v *SwitchesSet) apply(s *State, _ int64) {
	s.Switches = v.Switches
	s.Observer.FlagsChanged()
}
