//go:build browser

package browser

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

var update = flag.Bool("update", false, "write the pictures of TestPictures to docs/images")

const imageFolder = "../../docs/images"

// TestPictures makes the pictures of luci that its guide shows, and fails if docs/images has others.
// They go to the folder for screenshots. This command replaces those in docs/images:
//
//	tools/browser/run -run TestPictures -update
func TestPictures(t *testing.T) {
	u := newUser(t, startDemo(t))
	u.open(u.luci)
	u.logIn("admin", u.password)
	// The demo has crashed SHOP3. Wait until it is back, and its service too.
	u.click("SHOP", "Logs")
	u.see("payments started on SHOP3.*SHOP3 joined.*SHOP3 was fenced")
	u.click("Status")
	u.see("SHOP Healthy.*Services running 5 of 5.*Fencing 3 of 3.*Can lose")
	made := []string{u.picture("luci.png", "#matrix")}
	u.click("SHOP1")
	u.see("Would start")
	made = append(made, u.picture("luci-what-if.png", "#matrix"))

	kept, err := filepath.Glob(imageFolder + "/luci*.png")
	check(t, err)
	slices.Sort(made)
	if !slices.Equal(kept, made) {
		t.Errorf("the documents have the pictures %q, but this test makes %q", kept, made)
	}
}

// picture saves the page without its side bar, down to the end of the element that a selector names. It returns the
// picture's path in docs/images.
func (u *user) picture(name, last string) string {
	u.Helper()
	const sharpness = 1.5 // for screens with small pixels
	area := page.Viewport{Scale: sharpness}
	check(u, json.Unmarshal([]byte(u.do("area", last)), &area))
	shot, err := chromedp.Call(u.tab, page.CaptureScreenshot,
		page.CaptureScreenshotParams{Clip: &area, CaptureBeyondViewport: new(true)})
	check(u, err)
	whole, err := png.Decode(bytes.NewReader(shot.Data))
	check(u, err)
	var file bytes.Buffer
	check(u, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&file, withFewColours(whole)))
	folder := *screenshots
	if *update {
		folder = imageFolder
	}
	check(u, os.MkdirAll(folder, 0o755))
	check(u, os.WriteFile(filepath.Join(folder, name), file.Bytes(), 0o644))
	return filepath.Join(imageFolder, name)
}

// withFewColours keeps the 256 most frequent colours of a picture, which makes its file less than half as large.
func withFewColours(whole image.Image) *image.Paletted {
	pixels, bounds := map[color.RGBA]int{}, whole.Bounds()
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			pixels[color.RGBAModel.Convert(whole.At(x, y)).(color.RGBA)]++
		}
	}
	byFrequency := slices.SortedFunc(maps.Keys(pixels), func(a, b color.RGBA) int {
		return cmp.Or(pixels[b]-pixels[a], cmp.Compare(a.R, b.R), cmp.Compare(a.G, b.G), cmp.Compare(a.B, b.B))
	})
	var palette color.Palette
	for _, c := range byFrequency[:min(len(byFrequency), 256)] {
		palette = append(palette, c)
	}
	small := image.NewPaletted(bounds, palette)
	draw.Draw(small, bounds, whole, bounds.Min, draw.Src)
	return small
}
