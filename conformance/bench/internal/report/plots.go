package report

import (
	"image/color"
	"math"
	"os"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Dimensions in points.
const (
	figureWidth  = 660
	figureHeight = 260
	legendHeight = 24
	margin       = 10
)

// panel is one plot of a figure.
type panel struct {
	section string
	title   string // names the Y axis, or the quantity that the bars show
	y       results.Metric
	xLabel  string
	x       results.Metric // if empty, the samples' X is plotted
	linear  bool           // otherwise both axes are logarithmic
	bars    bool           // one bar per series
}

const opsLabel = "Operations per second"

var figures = map[string][]panel{
	"throughput": {
		{section: "callers", title: opsLabel, y: results.Throughput, xLabel: "Callers sharing one client"},
		{section: "clients", title: opsLabel, y: results.Throughput, xLabel: "Clients with one caller each"},
	},
	"latency": {
		{section: "callers", title: "Acquire P99 (ms), closed loop", y: results.AcquireP99, xLabel: opsLabel, x: results.Throughput},
		{section: "latency", title: "Acquire P99 (ms), open loop", y: results.AcquireP99, xLabel: opsLabel, x: results.Throughput},
	},
	"contended": {
		{section: "contended", title: opsLabel, y: results.Throughput, xLabel: "Clients"},
		{section: "contended", title: "Longest wait (ms)", y: results.AcquireMax, xLabel: "Clients"},
	},
	"failover": {
		{section: "failover", title: "Leader killed: time to the next grant (ms)", y: results.AfterKill, bars: true},
		{section: "failover", title: "Leader silent: time to the next grant (ms)", y: results.AfterSilence, bars: true},
	},
	"memory": {
		{section: "memory", title: "Peak resident memory of the largest node (MiB)", y: results.PeakRSS, xLabel: "Held locks", linear: true},
	},
}

// palette holds Okabe-Ito colors, which remain distinct with color blindness.
var palette = []color.NRGBA{{0, 114, 178, 255}, {230, 159, 0, 255}, {0, 158, 115, 255}, {204, 121, 167, 255}}

// style gives each product a color and a symbol. A variant is a series such as "etcd, secured".
func style(series string) (c color.NRGBA, symbol draw.GlyphDrawer, variant bool) {
	product, _, variant := strings.Cut(series, ", ")
	i := map[string]int{results.Etcd: 1, results.ZooKeeper: 2, results.Redis: 3}[product]
	return palette[i], plotutil.Shape(i), variant
}

// drawFigure writes the panels side by side, above a shared legend.
func drawFigure(file string, panels []panel, sections map[string]results.Section) error {
	plot.DefaultFont = font.Font{Typeface: "Liberation", Variant: "Sans"}
	svg := vgsvg.New(figureWidth, figureHeight)
	canvas := draw.New(svg)
	canvas.SetColor(color.White) // keeps the text readable on dark pages
	canvas.Fill(canvas.Rectangle.Path())
	tiles := draw.Tiles{Rows: 1, Cols: len(panels), PadX: 3 * margin, PadTop: margin, PadLeft: margin, PadRight: margin, PadBottom: margin}
	if !panels[0].bars {
		tiles.PadBottom += legendHeight
		drawLegend(canvas, sections[panels[0].section].Series())
	}
	for i, spec := range panels {
		p, grid := plot.New(), plotter.NewGrid()
		grid.Vertical.Color, grid.Horizontal.Color = color.Gray{Y: 215}, color.Gray{Y: 215}
		p.Add(grid)
		p.Title.Text, p.Title.Padding, p.X.Label.Text = spec.title, margin, spec.xLabel
		p.X.Label.TextStyle.Font.Size, p.X.Label.Padding = 10, margin/2
		p.X.Tick.Marker, p.Y.Tick.Marker = plot.TickerFunc(linearTicks), plot.TickerFunc(linearTicks)
		add := spec.addLines
		if spec.bars {
			add = spec.addBars
		}
		if err := add(p, sections[spec.section]); err != nil {
			return err
		}
		p.Draw(tiles.At(canvas, i, 0))
	}
	var text strings.Builder
	if _, err := svg.WriteTo(&text); err != nil {
		return err
	}
	// Few readers have Liberation Sans. Arial has the same metrics.
	return os.WriteFile(file, []byte(strings.ReplaceAll(text.String(), "Liberation Sans", "Liberation Sans,Arial,sans-serif")), 0o644)
}

func drawLegend(canvas draw.Canvas, series []string) {
	x := vg.Length(2 * margin)
	for _, name := range series {
		legend := plot.NewLegend()
		legend.Left, legend.XOffs, legend.YOffs, legend.TextStyle.Font.Size = true, x, margin, 10
		line, points := lineFor(name, nil)
		legend.Add(name, line, points)
		legend.Draw(canvas)
		x += legend.ThumbnailWidth + legend.TextStyle.Width(name) + 1.8*margin
	}
}

func lineFor(series string, xys plotter.XYs) (*plotter.Line, *plotter.Scatter) {
	c, symbol, variant := style(series)
	line := &plotter.Line{XYs: xys, LineStyle: draw.LineStyle{Color: c, Width: 1.5}}
	if variant {
		line.Dashes = []vg.Length{4, 3}
	}
	return line, &plotter.Scatter{XYs: xys, GlyphStyle: draw.GlyphStyle{Color: c, Radius: 2.5, Shape: symbol}}
}

func (spec panel) addLines(p *plot.Plot, s results.Section) error {
	for _, series := range s.Series() {
		var data plotutil.ErrorPoints
		for _, x := range s.Xs() {
			y := s.At(series, x, spec.y)
			if math.IsNaN(y.Median) || y.Min <= 0 {
				continue
			}
			point := plotter.XY{X: float64(x), Y: y.Median}
			if spec.x != "" {
				point.X = s.At(series, x, spec.x).Median
			}
			data.XYs, data.YErrors = append(data.XYs, point), append(data.YErrors, spread(y))
		}
		whiskers, err := plotter.NewYErrorBars(data)
		if err != nil {
			return err
		}
		line, points := lineFor(series, data.XYs)
		whiskers.Color, whiskers.Width = line.Color, 0.5
		p.Add(whiskers, line, points)
	}
	if spec.linear {
		p.Y.Min = 0
		return nil
	}
	useDecades(&p.Y)
	if spec.x != "" {
		useDecades(&p.X)
		return nil
	}
	var ticks plot.ConstantTicks
	for _, x := range s.Xs() {
		ticks = append(ticks, tick(float64(x)))
	}
	p.X.Scale, p.X.Tick.Marker, p.X.Min, p.X.Max = plot.LogScale{}, ticks, p.X.Min/1.1, p.X.Max*1.1
	return nil
}

func (spec panel) addBars(p *plot.Plot, s results.Section) error {
	var labels plot.ConstantTicks
	for i, series := range s.Series() {
		value, y := s.At(series, 0, spec.y), float64(-i)
		if value.Count == 0 {
			continue
		}
		bar, err := plotter.NewBarChart(plotter.Values{value.Median}, 16)
		if err != nil {
			return err
		}
		c, _, variant := style(series)
		if variant {
			c = color.NRGBA{c.R/2 + 128, c.G/2 + 128, c.B/2 + 128, 255}
		}
		bar.Horizontal, bar.XMin, bar.Color, bar.LineStyle.Width = true, y, c, 0
		whisker, err := plotter.NewXErrorBars(plotutil.ErrorPoints{
			XYs: plotter.XYs{{X: value.Median, Y: y}}, XErrors: plotter.XErrors{spread(value)}})
		if err != nil {
			return err
		}
		p.Add(bar, whisker)
		labels = append(labels, plot.Tick{Value: y, Label: series + ": " + number(value.Median)})
	}
	if len(labels) == 0 {
		return nil
	}
	p.Y.Tick.Marker, p.Y.Min, p.Y.Max = labels, p.Y.Min-0.5, p.Y.Max+0.5
	p.Y.Tick.Width, p.Y.Width, p.Y.Padding = 0, 0, 2*margin // leaves room for a wider fallback font
	return nil
}

func spread(s results.Summary) struct{ Low, High float64 } {
	return struct{ Low, High float64 }{s.Median - s.Min, s.Max - s.Median}
}

// useDecades makes an axis logarithmic, and extends it to whole powers of ten.
func useDecades(axis *plot.Axis) {
	low, high := int(math.Floor(math.Log10(axis.Min))), int(math.Floor(math.Log10(axis.Max)))+1
	var ticks plot.ConstantTicks
	for exponent := low; exponent <= high; exponent++ {
		ticks = append(ticks, tick(math.Pow10(exponent)))
	}
	axis.Scale, axis.Tick.Marker, axis.Min, axis.Max = plot.LogScale{}, ticks, math.Pow10(low), math.Pow10(high)
}

func linearTicks(low, high float64) (ticks []plot.Tick) {
	for _, t := range (plot.DefaultTicks{}).Ticks(low, high) {
		if !t.IsMinor() {
			ticks = append(ticks, tick(t.Value))
		}
	}
	return ticks
}

func tick(value float64) plot.Tick { return plot.Tick{Value: value, Label: exact(value)} }
