package report

import (
	"image/color"
	"path/filepath"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"

	"queend/bench/internal/load"
)

// picture is one plot of a row.
type picture struct {
	file string
	make func() (*plot.Plot, error)
}

// pictures are the plots of a row. A brief report has only those that show what its tables do not.
func (d *Data) pictures(l RowLine) []picture {
	var found []picture
	add := func(what string, draw func(RowLine) (*plot.Plot, error)) {
		found = append(found, picture{l.Name + "-" + what + ".svg", func() (*plot.Plot, error) { return draw(l) }})
	}
	var good []Result
	for _, r := range l.Results {
		if r.valid() {
			good = append(good, r)
		}
	}
	l.Results = good
	compares := len(good) > 1 && d.tables == nil && !l.hasCalls()
	if compares && good[0].Shape.Rate == 0 && good[0].Median["msg_per_s"] > 0 {
		add("rate", plotRates)
	}
	for _, kind := range []string{"push", "e2e", "take"} {
		if compares && slices.ContainsFunc(good, func(r Result) bool { return r.Median[kind+"_p50_us"] > 0 }) {
			add(kind, func(l RowLine) (*plot.Plot, error) { return plotLatencies(l, kind) })
		}
	}
	for _, s := range seriesPlots {
		for _, r := range good {
			if len(r.Series[s.series]) > 1 {
				add(s.name, func(l RowLine) (*plot.Plot, error) { return s.draw(l.Title, r.Series[s.series]) })
			}
		}
	}
	return found
}

func (pic picture) save(dir string) error {
	p, err := pic.make()
	if err != nil {
		return err
	}
	return p.Save(vg.Points(560), vg.Points(300), filepath.Join(dir, pic.file))
}

// palette has colours that are distinguishable with colour blindness.
var palette = []color.Color{
	color.RGBA{0, 114, 178, 255}, color.RGBA{213, 94, 0, 255}, color.RGBA{0, 158, 115, 255}, color.RGBA{204, 121, 167, 255},
	color.RGBA{230, 159, 0, 255}, color.RGBA{86, 180, 233, 255}, color.RGBA{60, 60, 60, 255},
}

// newPlot is an empty plot on white.
func newPlot(title, x, y string) *plot.Plot {
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = title, x, y
	p.Title.TextStyle.Font.Size = vg.Points(10)
	p.BackgroundColor = color.White
	p.Legend.Top = true
	p.Legend.TextStyle.Font.Size = vg.Points(8)
	for _, axis := range []*plot.Axis{&p.X, &p.Y} {
		axis.Label.TextStyle.Font.Size = vg.Points(9)
		axis.Tick.Label.Font.Size = vg.Points(8)
	}
	p.Add(plotter.NewGrid())
	return p
}

// plotRates draws a bar for each entry.
func plotRates(l RowLine) (*plot.Plot, error) {
	p := newPlot(l.Title, "", "messages a second")
	p.Title.TextStyle.Font.Size = font.Length(9)
	p.Y.Min = 0
	var names []string
	for i, r := range l.Results {
		bar, err := plotter.NewBarChart(plotter.Values{r.Median["msg_per_s"]}, vg.Points(36))
		if err != nil {
			return nil, err
		}
		bar.XMin = float64(i)
		bar.Color = palette[i%len(palette)]
		bar.LineStyle.Width = 0
		p.Add(bar)
		names = append(names, r.Entry)
	}
	p.NominalX(names...)
	p.X.Min, p.X.Max = -0.5, float64(len(names))-0.5
	p.X.Tick.Label.Font.Size = vg.Points(7)
	return p, nil
}

// plotLatencies draws the percentiles of each entry.
func plotLatencies(l RowLine, kind string) (*plot.Plot, error) {
	title := map[string]string{"push": "push", "e2e": "end to end, from the instant a message was due", "take": "pop"}[kind]
	p := newPlot(l.Title, "", title+", ms")
	p.Title.TextStyle.Font.Size = font.Length(9)
	p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{}
	marks := []string{"p50", "p90", "p99", "p999", "max"}
	for i, r := range l.Results {
		var points plotter.XYs
		for j, mark := range marks {
			if v := r.Median[kind+"_"+mark+"_us"]; v > 0 {
				points = append(points, plotter.XY{X: float64(j), Y: v / 1000})
			}
		}
		if len(points) == 0 {
			continue
		}
		if err := addLine(p, r.Entry, i, points); err != nil {
			return nil, err
		}
	}
	// A logarithmic axis cannot show a single value, or a value at its edge, so add a margin.
	p.Y.Min, p.Y.Max = p.Y.Min/1.3, p.Y.Max*1.3
	p.Legend.Left = true
	p.NominalX("p50", "p90", "p99", "p99.9", "max")
	return p, nil
}

// addLine draws the n-th line of a plot.
func addLine(p *plot.Plot, name string, n int, points plotter.XYs) error {
	line, dots, err := plotter.NewLinePoints(points)
	if err != nil {
		return err
	}
	line.Color, dots.Color = palette[n%len(palette)], palette[n%len(palette)]
	line.Width = vg.Points(1.5)
	p.Add(line, dots)
	p.Legend.Add(name, line, dots)
	return nil
}

// seriesPlot draws metrics against a growing quantity.
type seriesPlot struct {
	series, name string
	x, y         string
	lines        []seriesLine
}

// seriesLine is one metric of a seriesPlot.
type seriesLine struct {
	name, metric string
	unit         float64
}

var costLines = []seriesLine{{"push", "push_cost", 1}, {"pop and ack", "pop_cost", 1}}

var seriesPlots = []seriesPlot{
	{"stored", "stored", "millions of messages stored", "CPU a message, 1 is a new broker's", costLines},
	{"minutes", "latency", "minutes", "end to end, ms",
		[]seriesLine{{"p50", "e2e_p50_us", 1000}, {"p99", "e2e_p99_us", 1000}}},
	{"minutes", "stolen", "minutes", "% of processor time", []seriesLine{{"withheld by the host", "stolen_pct", 1}}},
	{"minutes", "memory", "minutes", "MB", []seriesLine{{"RSS", "rss_mb", 1}, {"disk", "disk_mb", 1}}},
}

func (s seriesPlot) draw(title string, series []load.Metrics) (*plot.Plot, error) {
	p := newPlot(title, s.x, s.y)
	p.Title.TextStyle.Font.Size = font.Length(9)
	p.Y.Min = 0
	top := 0.0
	for i, line := range s.lines {
		var points plotter.XYs
		for _, f := range series {
			if _, found := f[line.metric]; !found {
				continue
			}
			x := f["x"]
			if s.series == "stored" {
				x /= 1e6
			}
			points = append(points, plotter.XY{X: x, Y: f[line.metric] / line.unit})
			top = max(top, f[line.metric]/line.unit)
		}
		if err := addLine(p, line.name, i, points); err != nil {
			return nil, err
		}
	}
	p.Y.Min, p.Y.Max = 0, top*1.25
	return p, nil
}
