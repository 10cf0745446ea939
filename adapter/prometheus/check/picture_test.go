package check

import (
	"bytes"
	"fmt"
	"image/color"
	"image/png"
	"math"
	"os"
	"time"

	"github.com/prometheus/prometheus/promql"
	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
)

// This file draws the panels of dashboard.json with gonum/plot. It follows their positions, titles,
// units, scales, legends and thresholds. It does not show how Grafana draws them.

// In pixels. The grid has 24 columns.
const column, row, header, margin vg.Length = 62, 34, 44, 4

var colors = map[string]color.RGBA{
	"page": {240, 242, 245, 255}, "panel": {255, 255, 255, 255}, "text": {36, 41, 46, 255},
	"green": {40, 135, 60, 255}, "red": {210, 35, 50, 255}, "orange": {235, 120, 10, 255},
	"orders": {0, 114, 178, 255}, "events": {230, 159, 0, 255}, "audit": {170, 80, 160, 255}, "shards": {0, 158, 115, 255},
}

func writePicture(path string, b board, began time.Time) error {
	last := b.Panels[len(b.Panels)-1].GridPos
	top := row * vg.Length(last.Y+last.H)
	img := vgimg.NewWith(vgimg.UseWH(24*column, top+header), vgimg.UseDPI(72), vgimg.UseBackgroundColor(colors["page"]))
	page := draw.New(img)
	write(page, 14, 12, style(20, "text"), b.Title)
	write(page, 3*column, 18, style(13, "text"),
		"Drawn by a test from dashboard.json, not by Grafana. Three real logs and a set in a bad hour, on simulated disks.")
	for _, p := range b.Panels {
		at, c := p.GridPos, page
		c.Min = vg.Point{X: column*vg.Length(at.X) + margin, Y: top - row*vg.Length(at.Y+at.H) + margin}
		c.Max = vg.Point{X: column*vg.Length(at.X+at.W) - margin, Y: top - row*vg.Length(at.Y) - margin}
		c.SetColor(colors["panel"])
		c.Fill(c.Rectangle.Path())
		write(c, 10, 8, style(15, "text"), p.Title)
		if p.Type == "stat" {
			drawCount(c, p)
		} else {
			drawGraph(c, p, began)
		}
	}
	var file bytes.Buffer
	if err := png.Encode(&file, img.Image()); err != nil {
		return err
	}
	return os.WriteFile(path, file.Bytes(), 0o644)
}

func style(size vg.Length, color string) draw.TextStyle {
	return draw.TextStyle{Color: colors[color], YAlign: draw.YTop, Handler: plot.DefaultTextHandler,
		Font: font.Font{Typeface: "Liberation", Variant: "Sans", Size: size}}
}

// write measures x and y from the upper left corner.
func write(c draw.Canvas, x, y vg.Length, s draw.TextStyle, text string) {
	c.FillText(s, vg.Point{X: c.Min.X + x, Y: c.Max.Y - y}, text)
}

func drawCount(c draw.Canvas, p *panel) {
	var s draw.TextStyle
	for _, step := range p.FieldConfig.Defaults.Thresholds.Steps {
		if p.now() >= step.Value {
			s = style(44, step.Color)
		}
	}
	s.XAlign = draw.XCenter
	write(c, c.Size().X/2, 32, s, fmt.Sprint(p.now()))
}

func drawGraph(c draw.Canvas, p *panel, began time.Time) {
	g, f := plot.New(), p.FieldConfig.Defaults
	x := vg.Length(10)
	for _, s := range p.result {
		g.Add(line{s, began, f.Custom.FillOpacity / 100})
		for _, point := range s.Floats {
			if point.F > 0 {
				g.Y.Min, g.Y.Max = min(g.Y.Min, point.F/2), max(g.Y.Max, point.F*1.1)
			}
		}
		legend, text := style(12, s.Metric.Get("log")), "— "+p.legend(s)
		write(c, x, c.Size().Y-20, legend, text)
		x += legend.Width(text) + 14
	}
	g.X.Min, g.X.Max = 0, 60
	g.X.Tick.Marker = ticks(plot.DefaultTicks{}, field{Unit: "m"})
	if f.Custom.ScaleDistribution.Type == "log" {
		g.Y.Scale, g.Y.Tick.Marker = plot.LogScale{}, ticks(plot.LogTicks{}, f)
	} else {
		g.Y.Min, g.Y.Tick.Marker = 0, ticks(plot.DefaultTicks{}, f)
	}
	g.X.Tick.Label.Font = style(11, "text").Font
	g.Y.Tick.Label.Font = g.X.Tick.Label.Font
	g.Draw(draw.Crop(c, 10, -10, 26, -34))
}

// ticks labels the major ticks with a unit of Grafana.
func ticks(ticker plot.Ticker, f field) plot.TickerFunc {
	symbol := map[string]string{"m": "min", "s": "s", "Bps": "B/s", "decbytes": "B"}[f.Unit]
	return func(lo, hi float64) (major []plot.Tick) {
		for _, t := range ticker.Ticks(lo, hi) {
			value, prefix := t.Value, ""
			switch {
			case t.IsMinor() || value < lo || value > hi, f.Decimals != nil && value != math.Round(value):
				continue
			case value >= 1000:
				value, prefix = value/1000, "k"
			case value < 1 && f.Unit == "s":
				value, prefix = value*1000, "m"
			}
			major = append(major, plot.Tick{Value: t.Value, Label: fmt.Sprintf("%.3g %s%s", value, prefix, symbol)})
		}
		return major
	}
}

// line is a series, with gaps at its NaNs.
type line struct {
	promql.Series
	began   time.Time
	opacity float64 // of the area under the line, from 0 to 1
}

func (l line) Plot(c draw.Canvas, g *plot.Plot) {
	x, y := g.Transforms(&c)
	ink := colors[l.Metric.Get("log")]
	var run []vg.Point
	end := func() {
		if len(run) > 0 {
			area := append(run, vg.Point{X: run[len(run)-1].X, Y: c.Min.Y}, vg.Point{X: run[0].X, Y: c.Min.Y})
			c.FillPolygon(color.NRGBA{ink.R, ink.G, ink.B, uint8(255 * l.opacity)}, area)
			c.StrokeLines(draw.LineStyle{Color: ink, Width: 1.5}, run)
		}
		run = nil
	}
	for _, p := range l.Floats {
		if math.IsNaN(p.F) || p.F < g.Y.Min {
			end()
			continue
		}
		run = append(run, vg.Point{X: x(time.UnixMilli(p.T).Sub(l.began).Minutes()), Y: y(p.F)})
	}
	end()
}
