// Package dashboard serves a read-only web page of the locks in a store: who holds each, since when, who is next, and
// how much of the lease is left. It also shows the last runs of each job. The page keeps itself up to date.
//
// The page has no login. It shows names, hosts, notes and the errors of jobs, so mount it behind your own.
package dashboard

import (
	"embed"
	"html/template"
	"net/http"
	"strings"
	"unicode"

	"golang.org/x/sync/semaphore"

	"github.com/aaravsoft/leasehold/internal/humanize"
	"github.com/aaravsoft/leasehold/store"
)

// Config has the settings of the page. The zero value works.
type Config struct {
	// Title says whose locks these are, such as "orders, production". It stands below the heading.
	Title string
}

//go:embed page.html page.css page.js icon.svg
var files embed.FS

var pageTemplate = template.Must(template.New("page.html").Funcs(formats).ParseFS(files, "page.html"))

// assetTypes lists the files that the page loads. The system's own table of types can be wrong, mainly on Windows.
var assetTypes = map[string]string{
	"page.css": "text/css; charset=utf-8",
	"page.js":  "text/javascript; charset=utf-8",
	"icon.svg": "image/svg+xml",
}

const securityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// ForStore is [Handler] for the store of a client:
//
//	admin.Handle("GET /admin/locks", dashboard.ForStore(locks.Store(), dashboard.Config{}))
//
// If neither the store nor one that it wraps is a [store.Inspector], the page says so.
func ForStore(st store.Store, cfg Config) http.Handler {
	inspector, _ := store.As[store.Inspector](st)
	return Handler(inspector, cfg)
}

// Handler returns the page. It ignores the request's path, so it works under any pattern, with or without
// [http.StripPrefix].
//
// The page has the first 200 locks and jobs whose names start with the query's "prefix". Viewers of one prefix share one
// reading a second, and at most two readings run at once. If the store fails or is silent for 5 seconds, the page says
// so, with status 503. It names who is next if st is a [store.LineInspector], as all stores of this module are.
func Handler(st store.Inspector, cfg Config) http.Handler {
	r := &reader{st: st, slots: semaphore.NewWeighted(maxReadings), readings: map[string]*reading{}}
	return &handler{reader: r, title: humanize.Text(cfg.Title)}
}

type handler struct {
	reader *reader
	title  string
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", securityPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin")
	header.Set("Cache-Control", "no-store")
	query := r.URL.Query()
	switch asset := query.Get("asset"); {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "this page is read-only", http.StatusMethodNotAllowed)
	case asset == "":
		h.servePage(w, r, strings.TrimLeftFunc(query.Get("prefix"), unicode.IsSpace))
	case assetTypes[asset] != "":
		content, _ := files.ReadFile(asset) // it is embedded
		header.Set("Content-Type", assetTypes[asset])
		_, _ = w.Write(content) // the viewer may have left
	default:
		http.NotFound(w, r)
	}
}

func (h *handler) servePage(w http.ResponseWriter, r *http.Request, prefix string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	p := page{Title: h.title, Prefix: humanize.Text(prefix)}
	if snap, err := h.reader.read(r.Context(), prefix); err != nil {
		p.Problem = humanize.Text(strings.Join(strings.Fields(err.Error()), " "))
		w.WriteHeader(http.StatusServiceUnavailable)
	} else {
		p.fill(snap)
	}
	_ = pageTemplate.Execute(w, p) // the viewer may have left
}
