using System.Collections.Concurrent;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Chorus.Tests.House;

/// <summary>A type that is declared outside other types.</summary>
internal readonly record struct DeclaredType(string Name, bool IsPublic);

/// <summary>What the rules of the tree need to know about a C# file.</summary>
/// <param name="Namespace">Empty when it has none.</param>
/// <param name="Types">Its classes, structs, records, interfaces and enums.</param>
/// <param name="Code">Its text with comments and literals blanked. Positions and line breaks stay.</param>
internal sealed record CSharpSource(string Namespace, DeclaredType[] Types, string Code)
{
    private static readonly CSharpParseOptions PlainComments = new(documentationMode: DocumentationMode.None);

    // Lazy, because several tests ask for the same files at the same time.
    private static readonly ConcurrentDictionary<string, Lazy<CSharpSource>> Files = new();

    public static CSharpSource Of(string file) =>
        Files.GetOrAdd(file, name => new(() => Parse(Repository.Read(name)))).Value;

    public static CSharpSource Parse(string text)
    {
        SyntaxNode root = CSharpSyntaxTree.ParseText(text, PlainComments).GetRoot();
        char[] code = [.. text.Select(letter => letter == '\n' ? '\n' : ' ')];
        foreach (SyntaxToken token in root.DescendantTokens(node => !IsText(node)))
            text.CopyTo(token.SpanStart, code, token.SpanStart, token.Span.Length);
        SyntaxNode[] top =
            [.. root.DescendantNodes(node => node is CompilationUnitSyntax or BaseNamespaceDeclarationSyntax)];
        return new CSharpSource(
            top.OfType<BaseNamespaceDeclarationSyntax>().FirstOrDefault()?.Name.ToString() ?? "",
            [
                .. top.OfType<BaseTypeDeclarationSyntax>().Select(
                    type => new DeclaredType(type.Identifier.Text, type.Modifiers.Any(SyntaxKind.PublicKeyword))),
            ],
            new string(code));
    }

    private static bool IsText(SyntaxNode node) => node.Kind() is SyntaxKind.InterpolatedStringExpression
        or SyntaxKind.StringLiteralExpression or SyntaxKind.Utf8StringLiteralExpression
        or SyntaxKind.CharacterLiteralExpression;
}
