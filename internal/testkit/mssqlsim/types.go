package mssqlsim

import (
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
)

// wireKinds maps the engine's types to those of the wire. A varchar is sent as nvarchar.
var wireKinds = map[value.Kind]tds.Kind{
	value.Bit: tds.Bit, value.Int: tds.Int, value.BigInt: tds.BigInt, value.NVarChar: tds.NVarChar, value.VarChar: tds.NVarChar,
	value.RowVersion: tds.RowVersion, value.DateTimeOffset: tds.DateTimeOffset, value.DateTime2: tds.DateTime2, value.DateTime: tds.DateTime,
}

func wireType(t value.Type) tds.Type {
	return tds.Type{Kind: wireKinds[t.Kind], Size: t.Size, Scale: t.Scale}
}

// parameter converts a parameter of a request for the engine.
func parameter(p tds.Param) (engine.Param, *sqlerr.Error) {
	if p.Type.Kind == tds.Null {
		return engine.Param{Name: p.Name, Type: value.NVarCharOf(1)}, nil // the driver declares it so
	}
	for kind, wire := range wireKinds {
		if wire == p.Type.Kind && kind != value.VarChar {
			return engine.Param{Name: p.Name, Type: value.Type{Kind: kind, Size: p.Type.Size, Scale: p.Type.Scale}, Value: p.Value}, nil
		}
	}
	return engine.Param{}, sqlerr.Unsupported("a parameter of type %s", p.Type)
}
