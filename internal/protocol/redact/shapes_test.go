package redact

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
)

// assertShape checks a test of a word, and that the word is masked or kept accordingly in an error.
func assertShape(t *testing.T, test func(string) bool, masked, kept []string) {
	t.Helper()
	for _, word := range masked {
		assert.True(t, test(word), word)
		assertMarked(t, "cannot use «"+word+"»: refused")
	}
	for _, word := range kept {
		assert.False(t, test(word), word)
		assertMarked(t, "cannot use "+word+": refused")
	}
}

// assertMarked checks that each error loses exactly what stands between « and ».
func assertMarked(t *testing.T, texts ...string) {
	t.Helper()
	for _, marked := range texts {
		text, want := unmark(marked)
		assertError(t, map[string]string{text: want})
	}
}

func TestIsJumbled(t *testing.T) {
	masked := []string{"Kq2xZr9w", "0a1b2c3d", "qZkWpXvT", "ab12CD34", "Kq2xOakZr9w", "KqxZrwPvtMnb", "K7Q-M9V", "demo_Kq2x+Zr9w", "7d9f8b-q2w4z"}
	kept := []string{
		"getAPIKeyByID", "sendPDFToS3Bucket", "ListObjectsV2", "utf8mb4_0900_ai_ci", "v1alpha2", "ip-10-0-3-17", "sw01-r12-u40",
		"TLS_RSA_WITH_RC4_128_MD5", "INV-2027-000123", "2027-01-05T03",
	}
	assertShape(t, isJumbled, masked, kept)
}

func TestIsUnpronounceable(t *testing.T) {
	masked := []string{"qwrtzpsdfghjklxc", "QWRTZPSDFGHJKLXC", "00000000deadbeef", "ABABABAB2ABABABA", "QWR7TZPS", "tul1pmap", "12maple3"}
	kept := []string{
		"internationalization", "INTERNALSERVERERROR", "Durchschnittsgeschwindigkeit", "1798761600000000000", "qwrtzpsdfghjklx",
		"customerexport2027", "QWR7TZP", "1048576bytes",
	}
	assertShape(t, isUnpronounceable, masked, kept)
}

func TestHasStrayDigit(t *testing.T) {
	masked := []string{"S3cret", "Tul1pMaple", "Tulip7Maple", "tulip42Maple"}
	kept := []string{"Base64Decoder", "OAuth2Client", "IPv6Address", "S3Bucket", "AddressLine2", "sha256sum", "K8sIO"}
	assertShape(t, hasStrayDigit, masked, kept)
}

func TestMeetsPasswordPolicy(t *testing.T) {
	masked := []string{"Tulip7!", "tulip#1", "Tu$lip.7", "Tulip@27", "Tulip&Maple7", "Grün2027!", "Tulip2027", "TulipMaple_123"}
	kept := []string{
		"failed!", "PR#4711", "*int64", "$DB2_HOST", "root@web01", "Ada1815@example.com", "limit&page2", "report%202027", "rc1+build5",
		"Route53", "Sha256", "orders2027", "Report2027.csv",
	}
	assertShape(t, meetsPasswordPolicy, masked, kept)
}

const someUUID = "00000000-0000-4000-a000-00000000abcd"

func TestIsAnnounced(t *testing.T) {
	assertMarked(t,
		`the password «tulip7» was refused`,
		`the passphrase is «tulip-maple-oak».`,
		`Passwort «TulipMaple» ist falsch`,
		`the API key «`+someUUID+`» was revoked`,
		`token "«tulip42»" is unknown`,
		`run backup --encrypt-key «`+someUUID+`»: exit status 1`,
		`run keytool -storepass «tulip42»: exit status 1`,
		`login with secret_id=«`+someUUID+`»: 400`,
		`token «dev-eu-`+someUUID+`» has no scopes`,
		`403 (Authorization: Custom «`+someUUID+`»)`,
		`send <Password>«tulip42»</Password>: 400`,
	)
	assertMarked(t,
		`password authentication failed`,
		`Password Expired!`,
		`read password /run/secrets/db: no such file`,
		`fencing token 1234567 is too old`,
		`get token: oauth2: cannot fetch it`,
		`token refresh failed`,
		`secret "registry-pull-2" not found`,
		`duplicate key order42`,
		`passenger PNR4711 has no seat`,
	)
}

func TestQuotedPasswordIsMaskedWhole(t *testing.T) {
	assertMarked(t,
		`exec "ALTER ROLE app PASSWORD «'tulip ''n maple'»": permission denied for "app"`,
		`CREATE USER app IDENTIFIED BY «'tulip'»: it exists`,
		`wrong passphrase «"tulip maple"» for "backup"`,
		`{"error":"wrong password: «\"tulip maple\"»"}`,
		`column "password" of "users" is null`,
	)
}

func TestFamiliarIdentifiersStay(t *testing.T) {
	assertMarked(t,
		`order 1a2b3c4d-1a2b-4c3d-8a1b-1a2b3c4d5e6f has no file /srv/1A2B3C4D-1A2B-4C3D-8A1B-1A2B3C4D5E6F.pdf`,
		`snapshot 20270105T030000Z is 26h3m12.5s old`,
		`sha256sum finds no base64url in v1alpha2`,
		`SIGSEGV at pc=0x4a3b2c, status 0xC0000005`,
		`dial tcp [2001:db8::8a2e:370]:443: SQLSTATE 42P01`,
	)
}

func TestMaskCoversOneWholeWord(t *testing.T) {
	assertMarked(t,
		`cannot verify «header.Kq2xZr9w.signature».`,
		`cannot sign with «Tulip/Kq2xZr9w+maple»==`,
		`no object exports/2027/«Kq2xZr9w.csv» in /srv/«qwrtzpsdfghjklxc/data»`,
		`open /var/cache/«Kq2xZr9w.tmp»: disk full`,
		`request_id=«Kq2xZr9w»,status=500 ("«Zr9wKq2x»")`,
		`密钥«Kq2xZr9w»已过期`,
		`password «"tulip maple"», then «Kq2xZr9w», then key=«TulipMapleCedarOak»`,
	)
}

func TestOnlyErrorsAreMaskedByShape(t *testing.T) {
	for _, text := range []string{
		`deploy Kq2xZr9w`, `Tulip2027!`, `ask for the password "tulip maple"`, `--encrypt-key=TulipMapleCedarOak`,
		`invalid port \":Tulip\" after host`,
	} {
		assert.NotEqual(t, text, Error(text))
		assert.Equal(t, text, Note(text))
		assert.Equal(t, text, Stored(text))
		assert.Equal(t, text, SafePrefix(text))
		assert.False(t, HasPassword(text), text)
	}
}

func TestShapeDoesNotHideTheSignOfAnotherSecret(t *testing.T) {
	assertError(t, map[string]string{
		`Kq2xZr9w_token=tulip is wrong`:       `xxxxx=xxxxx is wrong`,
		`Kq2xZr9w+https://hooks.example/oak`:  `xxxxx://hooks.example`,
		`Kq2xZr9wPASSWORD=tulip, or else oak`: `xxxxx=xxxxx`,
	})
}

func TestMasksMakeNoRoomForTheEndOfAHugeError(t *testing.T) {
	const halfLogin = " app:tulip "
	hashes := strings.Repeat("0a1b", (maxExamined-len(halfLogin))/4)
	assert.Equal(t, mask, Error(hashes+halfLogin+"maple@tcp(db)/shop"))

	cut := Error("Kq2xZr9w " + strings.Repeat("€", maxStored))
	assert.True(t, utf8.ValidString(cut))
	assert.InDelta(t, maxStored, len(cut), 10)
}

// The log of this test shows how many keys get through. A key counts if five of its letters or digits in a row are stored.
func TestRandomKeysInOrdinaryErrorsAreMasked(t *testing.T) {
	const (
		digits   = "0123456789"
		small    = "abcdefghijklmnopqrstuvwxyz"
		capitals = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
		tries    = 100
	)
	alphabets := []struct{ name, characters string }{
		{"hex", digits + "abcdef"},
		{"Base32", capitals + "234567"},
		{"Base36", digits + small},
		{"Base62", digits + small + capitals},
		{"Base64", digits + small + capitals + "+/"},
		{"Base64url", digits + small + capitals + "-_"},
	}
	limits := []struct{ length, percent int }{{8, 60}, {12, 25}, {16, 10}, {24, 3}, {32, 1}}

	random := rand.New(rand.NewPCG(1, 2))
	fragment := regexp.MustCompile(`[[:alnum:]]{5,}`)
	for _, alphabet := range alphabets {
		for _, limit := range limits {
			stored := 0
			for range tries {
				key := randomKey(random, alphabet.characters, limit.length)
				shown := Error(insertAnywhere(random, key))
				isShown := func(part string) bool { return strings.Contains(shown, part) }
				if isShown(key) || slices.ContainsFunc(fragment.FindAllString(key, -1), isShown) {
					stored++
				}
			}
			t.Logf("%s, %d characters: %d of %d get through", alphabet.name, limit.length, stored, tries)
			assert.LessOrEqual(t, stored, tries*limit.percent/100, "%s, %d characters", alphabet.name, limit.length)
		}
	}
}

func randomKey(random *rand.Rand, characters string, length int) string {
	key := make([]byte, length)
	for i := range key {
		key[i] = characters[random.IntN(len(characters))]
	}
	return string(key)
}

// insertAnywhere returns an ordinary error with the key in it, at a random place and with random punctuation.
func insertAnywhere(random *rand.Rand, key string) string {
	forms := []string{"%s", "%s:", "%s.", "%q", "(%s)", "id=%s", "v1_%s", "/srv/%s/data"}
	word := fmt.Sprintf(forms[random.IntN(len(forms))], key)
	words := strings.Fields(ordinaryErrors[random.IntN(len(ordinaryErrors))])
	return strings.Join(slices.Insert(words, random.IntN(len(words)+1), word), " ")
}
