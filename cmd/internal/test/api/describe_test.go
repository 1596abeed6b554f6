package api

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

const module = "github.com/warrenmq/warren/"

// description collects the lines of an API. An internal type appears under its public alias, so
// moving a type behind an alias changes no line. Any other type of this module appears under its
// own path if a documented signature mentions it, because callers can use its members.
type description struct {
	lines   []string
	roots   []*types.Package
	aliases map[*types.TypeName]*types.TypeName // the public name of each internal type that has one
	reached map[*types.TypeName]bool            // the other types outside roots that are described
}

// describe returns the sorted lines for the given packages, and for the types that they mention.
func describe(packages []*types.Package) []string {
	d := description{roots: packages, aliases: map[*types.TypeName]*types.TypeName{}, reached: map[*types.TypeName]bool{}}
	var exported []types.Object
	for _, p := range packages {
		d.lines = append(d.lines, "pkg "+path(p))
		for _, name := range p.Scope().Names() {
			o := p.Scope().Lookup(name)
			if !o.Exported() {
				continue
			}
			exported = append(exported, o)
			if alias, ok := o.(*types.TypeName); ok && alias.IsAlias() {
				target, ok := types.Unalias(alias.Type()).(*types.Named)
				if ok && hidden(target.Obj()) && target.TypeArgs() == nil && d.aliases[target.Obj()] == nil {
					d.aliases[target.Obj()] = alias
				}
			}
		}
	}
	for _, o := range exported {
		d.object(o)
	}
	slices.Sort(d.lines)
	return slices.Compact(d.lines)
}

func path(p *types.Package) string { return strings.TrimPrefix(p.Path(), module) }

func internal(path string) bool { return strings.Contains(path+"/", "/internal/") }

func ours(t *types.TypeName) bool { return t.Pkg() != nil && strings.HasPrefix(t.Pkg().Path(), module) }

// implementation reports whether t belongs to the inside of a node.
func implementation(t *types.TypeName) bool {
	top, _, _ := strings.Cut(path(t.Pkg()), "/")
	return !hidden(t) && (top == "broker" || top == "cluster" || top == "fsm")
}

// hidden reports whether t is a type of this module that other modules cannot name.
func hidden(t *types.TypeName) bool {
	return ours(t) && (internal(t.Pkg().Path()) || !t.Exported())
}

func (d *description) add(o types.Object, format string, arguments ...any) {
	line := fmt.Sprintf(format, arguments...)
	d.lines = append(d.lines, "pkg "+path(o.Pkg())+", "+line)
}

func (d *description) object(o types.Object) {
	switch o := o.(type) {
	case *types.Const:
		d.add(o, "const %s %s = %s", o.Name(), d.text(o.Type()), o.Val().ExactString())
	case *types.Var:
		d.add(o, "var %s %s", o.Name(), d.text(o.Type()))
	case *types.Func:
		d.add(o, "func %s%s%s", o.Name(), d.typeParameters(o.Signature().TypeParams()), d.signature(o.Signature()))
	case *types.TypeName:
		if t, ok := types.Unalias(o.Type()).(*types.Named); ok && (t.Obj() == o || d.aliases[t.Obj()] == o) {
			d.named(o, t)
		} else {
			d.add(o, "type %s = %s", o.Name(), d.text(o.Type()))
		}
	}
}

// mentioned describes a type of another package that a documented signature mentions.
func (d *description) mentioned(o *types.TypeName, t *types.Named) {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		d.named(o, t)
		for _, name := range o.Pkg().Scope().Names() {
			if c, ok := o.Pkg().Scope().Lookup(name).(*types.Const); ok && c.Exported() && c.Type() == t {
				d.object(c)
			}
		}
	case *types.Struct:
		if !implementation(o) {
			d.named(o, t)
			return
		}
		for f := range u.Fields() {
			if slices.Contains(partlyDocumented[path(o.Pkg())+"."+o.Name()], f.Name()) {
				d.add(o, "type %s struct, %s %s", o.Name(), f.Name(), d.text(f.Type()))
			}
		}
	default:
		if !implementation(o) {
			d.named(o, t)
		}
	}
}

// named describes the type t and its members under the name o.
func (d *description) named(o *types.TypeName, t *types.Named) {
	name, receiver := o.Name()+d.typeParameters(t.TypeParams()), types.Type(types.NewPointer(t))
	switch u := t.Underlying().(type) {
	case *types.Struct:
		d.add(o, "type %s struct", name)
		if types.Comparable(t) {
			d.add(o, "type %s struct, comparable", name)
		}
		d.fields(o, t, u)
	case *types.Interface:
		receiver = t
		var methods []string
		for m := range u.Methods() {
			if !m.Exported() { // no other package can implement the interface, so it may grow
				methods = []string{"unexported methods"}
				break
			}
			methods = append(methods, m.Name())
		}
		d.add(o, "type %s interface { %s }", name, strings.Join(methods, ", "))
	default:
		d.add(o, "type %s %s", name, d.text(u))
	}
	ofValue := types.NewMethodSet(t)
	for m := range types.NewMethodSet(receiver).Methods() {
		if m.Obj().Exported() {
			pointer := "*"
			if ofValue.Lookup(nil, m.Obj().Name()) != nil {
				pointer = ""
			}
			d.add(o, "method (%s%s) %s%s", pointer, o.Name(), m.Obj().Name(), d.signature(m.Type().(*types.Signature)))
		}
	}
}

// fields describes the fields of s that can be selected on t, including promoted ones.
func (d *description) fields(o *types.TypeName, t *types.Named, s *types.Struct) {
	for f := range s.Fields() {
		found, depth, _ := types.LookupFieldOrMethod(t, true, f.Pkg(), f.Name())
		if found != f {
			continue
		}
		if f.Exported() && len(depth) > 1 {
			d.add(o, "type %s struct, promoted %s %s", o.Name(), f.Name(), d.text(f.Type()))
		} else if f.Exported() {
			d.add(o, "type %s struct, %s %s", o.Name(), f.Name(), d.text(f.Type()))
		}
		inner := f.Type()
		if pointer, ok := inner.Underlying().(*types.Pointer); ok {
			inner = pointer.Elem()
		}
		if named, ok := types.Unalias(inner).(*types.Named); ok && ours(named.Obj()) &&
			implementation(named.Obj()) && !slices.Contains(d.roots, named.Obj().Pkg()) {
			continue
		}
		if embedded, ok := inner.Underlying().(*types.Struct); ok && f.Embedded() && embedded != s {
			d.fields(o, t, embedded)
		}
	}
}

// text spells a type without the names of parameters.
func (d *description) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		o := t.Obj()
		if alias := d.aliases[o]; alias != nil {
			o = alias
		} else if ours(o) && (hidden(o) || !slices.Contains(d.roots, o.Pkg())) && !d.reached[o] {
			d.reached[o] = true
			d.mentioned(o, t.Origin())
		}
		name := o.Name()
		if o.Pkg() != nil {
			name = path(o.Pkg()) + "." + name
		}
		if t.TypeArgs() != nil {
			var arguments []string
			for argument := range t.TypeArgs().Types() {
				arguments = append(arguments, d.text(argument))
			}
			name += "[" + strings.Join(arguments, ", ") + "]"
		}
		return name
	case *types.Basic:
		return types.Typ[t.Kind()].Name() // uint8 for byte
	case *types.Pointer:
		return "*" + d.text(t.Elem())
	case *types.Slice:
		return "[]" + d.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), d.text(t.Elem()))
	case *types.Map:
		return "map[" + d.text(t.Key()) + "]" + d.text(t.Elem())
	case *types.Chan:
		return []string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + d.text(t.Elem())
	case *types.Signature:
		return "func" + d.signature(t)
	default: // a type parameter, or a literal struct or interface
		return strings.ReplaceAll(types.TypeString(t, path), "interface{}", "any")
	}
}

func (d *description) signature(s *types.Signature) string {
	list := func(tuple *types.Tuple) (texts []string) {
		for v := range tuple.Variables() {
			texts = append(texts, d.text(v.Type()))
		}
		return texts
	}
	parameters := list(s.Params())
	if s.Variadic() {
		parameters[len(parameters)-1] = "..." + parameters[len(parameters)-1][len("[]"):]
	}
	text := "(" + strings.Join(parameters, ", ") + ")"
	if s.Results().Len() > 0 {
		text += " (" + strings.Join(list(s.Results()), ", ") + ")"
	}
	return text
}

func (d *description) typeParameters(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var texts []string
	for p := range list.TypeParams() {
		texts = append(texts, p.Obj().Name()+" "+d.text(p.Constraint()))
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
