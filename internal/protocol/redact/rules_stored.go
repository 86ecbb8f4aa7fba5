package redact

// storedPasswords also applies to records that are read from the table. A narrower rule would reveal a password, and a wider
// one would hide text that users can read today.
var storedPasswords = family{clues: []string{"@", "passw", "pwd"}, rules: []rule{
	{
		// The password extends to the last @ of the word, because people paste passwords with an unescaped @ or /.
		kind:    stored,
		example: `amqp://app:«Tu/l@ip»@broker`,
		pattern: re(`[\w+.-]*://[^\s:/]*:(\S+)@(?:sha256:)?`),
		except: re(anyOf(digest,
			`^[^/]*`+webScheme+`(?:[^:/]*@)?`+hostPorts+`[/?#"]`,               // https://registry:8443/npm/@shop
			`^[^/]*//`+hostPorts+`(?:[/?][^@]*)?[?&](?i:user)[^=@&]*=[^@&]*@$`, // postgres://db:5432?user=ada@corp
		)),
	},
	{
		kind:    stored,
		example: `app:«Tulip/»@/orders`,
		pattern: re(`\s\S*?[^\s:/]:(\S+)@(?:(?:tcp[46]?|unix)\(|/)`),
		except:  re(`://.*/$`), // the rule for URLs decides
	},
	{
		// The match includes the semicolons around the parameter, which show that PWD is not the working directory.
		kind:    stored,
		example: `password= «123»`,
		pattern: re(`(?:[;?&]\s*)?\w*(?i:password|passwd|pwd)\s*=\s*('[^']*'|"[^"]*"|\{[^}]*\}|[^\s;&]+)(?:;|.*;[\w ]+=)?`),
		except:  re(`^(?:OLD)?PWD=/[^;]*$`),
	},
}}
