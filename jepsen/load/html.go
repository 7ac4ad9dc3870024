package load

import (
	"bytes"
	_ "embed" // the page
	"errors"
	"fmt"
	"html/template"
	"io"

	"holdfast/jepsen/figures"
)

//go:embed page.html
var pageText string

var page = template.Must(template.New("page").Parse(pageText))

// section is the part of the page about a run.
type section struct {
	Run
	Table string
	Curve template.HTML // empty: nothing was answered
}

// WriteHTML writes a report as a self-contained HTML page with the latency curve and the results of each run.
func WriteHTML(w io.Writer, r Report) error {
	data := struct {
		Report
		Sections []section
	}{Report: r}
	for _, run := range r.Runs {
		var table, curve bytes.Buffer
		WriteTable(&table, run)
		err := figures.WriteSVG(&curve, run.curve())
		if err != nil && !errors.Is(err, figures.ErrEmpty) {
			return err
		}
		// The picture has escaped all texts.
		data.Sections = append(data.Sections, section{run, table.String(), template.HTML(curve.String())})
	}
	if err := page.Execute(w, data); err != nil {
		return fmt.Errorf("page: %w", err)
	}
	return nil
}

// curve shows the latency by percentile. Each nine has the same width, so that the slowest operations are visible.
func (r Run) curve() figures.Chart {
	c := figures.Chart{
		Title: "latency, ms", X: figures.Axis{Name: "% of operations", Scale: figures.Nines},
		Y: figures.Axis{Scale: figures.Logarithmic},
	}
	for _, target := range r.Targets {
		line := figures.Line{Name: target.Target}
		for _, p := range target.Latency.Curve {
			y := max(p.Millis, 0.001) // the axis has no 0
			line.Points = append(line.Points, figures.Point{X: p.Percentile, Y: y, Text: fmt.Sprintf("%.6g %% within %.4g ms", p.Percentile, p.Millis)})
		}
		c.Lines = append(c.Lines, line)
	}
	return c
}

// String returns the settings that all runs share in one line.
func (s Settings) String() string {
	rate := ""
	if s.Rate > 0 {
		rate = fmt.Sprintf("%d requests per second; ", s.Rate)
	}
	return fmt.Sprintf("%s%d slices of %gs after %gs of warm-up; %d keys, values of %d bytes",
		rate, s.Slices, s.SliceSeconds, s.WarmupSeconds, s.Keys, s.ValueBytes)
}
