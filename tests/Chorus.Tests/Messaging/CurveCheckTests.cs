using System.Reflection;
using System.Runtime.Loader;
using Chorus.Tests.House;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Xunit.Abstractions;

namespace Chorus.Tests.Messaging;

/// <summary>
/// Compiles a copy of CURVE's handshake and cipher in which each condition that refuses something has a switch, and
/// runs their tests with one condition switched off at a time. The output names the test that needs each.
/// </summary>
public sealed class CurveCheckTests(ITestOutputHelper output)
{
    private const string Switches = """
        global using System;
        global using System.Collections.Generic;
        global using System.Linq;
        global using Xunit;

        public static class Switches
        {
            public static int Off = -1;
            public static int Asked;

            // Without some checks, a loop never ends.
            public static bool IsOn(int check) =>
                check != Off || (++Asked > 1_000_000 ? throw new TimeoutException() : false);
        }
        """;

    private static readonly string[] TestFiles =
        ["ScriptedPeer.cs", "Handshakes.cs", "CurveMessageTests.cs", "CurveHandshakeTests.cs"];

    // No test can need these, because the next check refuses the same input.
    private static readonly string[] BackedUp =
    [
        // A box that fails leaves its content as zeros, which is no key, and is not what a vouch must name.
        "CurveClientHandshake: !helloKey.TryOpen(WelcomeNonce, command[Welcome.Length..], content)",
        "CurveServerHandshake: !cookieKey.TryOpen(CookieNonce, cookie, keys)",
        "CurveServerHandshake: !sessionKey.TryOpen(InitiateNonce, field, content)",
        "CurveServerHandshake: !vouchKey.TryOpen(VouchNonce, vouch, vouched)",
        // Another key has been computed from the same public key.
        "CurveClientHandshake: _sessionKey is null",
        "CurveClientHandshake: vouchKey is null",
        "CurveServerHandshake: sessionKey is null",
    ];

    private readonly List<string> _checks = [];

    [Fact]
    [Trait("Run", "long")]
    public void Without_any_one_check_a_test_fails()
    {
        Assembly copy = Compile();
        Type switches = copy.GetType("Switches")!;
        Assert.Null(FirstFailure(copy));
        Assert.InRange(_checks.Count, 35, int.MaxValue);

        List<string> unneeded = [];
        foreach ((int number, string check) in _checks.Index())
        {
            switches.GetField("Off")!.SetValue(null, number);
            switches.GetField("Asked")!.SetValue(null, 0);
            string? failure = FirstFailure(copy);
            output.WriteLine($"{check}\n    {failure ?? "no test fails"}");
            if (failure is null)
                unneeded.Add(check);
        }
        Assert.Equal(BackedUp.Order(), unneeded.Order());
    }

    private static string? FirstFailure(Assembly copy)
    {
        foreach (MethodInfo test in copy.GetExportedTypes().SelectMany(type => type.GetMethods()))
        {
            if (test.GetCustomAttribute<FactAttribute>() is null)
                continue;
            IEnumerable<object[]> rows = test.GetCustomAttributes<InlineDataAttribute>()
                .SelectMany(data => data.GetData(test)).DefaultIfEmpty([]);
            try
            {
                foreach (object[] row in rows)
                    test.Invoke(Activator.CreateInstance(test.DeclaringType!), row);
            }
            catch (TargetInvocationException)
            {
                return test.Name;
            }
        }
        return null;
    }

    private static IEnumerable<ExpressionSyntax> Alternatives(ExpressionSyntax condition) =>
        condition is BinaryExpressionSyntax either && either.IsKind(SyntaxKind.LogicalOrExpression)
            ? [.. Alternatives(either.Left), .. Alternatives(either.Right)]
            : [condition];

    private static SyntaxTree Parse(string text) =>
        CSharpSyntaxTree.ParseText(text, new CSharpParseOptions(LanguageVersion.Preview));

    private Assembly Compile()
    {
        // The binding to libsodium needs a source generator, so the copy uses the product's.
        IEnumerable<string> product = Repository.Sources
            .Where(file => Repository.IsIn(file, "Common/Sockets/Curve") && Path.GetFileName(file) != "Libsodium.cs");
        SyntaxTree[] sources =
        [
            Parse(Switches),
            .. product.Select(WithSwitches),
            .. TestFiles.Select(name => Parse(Repository.Read($"tests/Chorus.LibraryTests/Curve/{name}"))),
        ];
        const string Name = "Chorus.LibraryTests";
        IEnumerable<MetadataReference> references = ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!)
            .Split(Path.PathSeparator).Where(path => Path.GetFileNameWithoutExtension(path) != Name)
            .Select(path => MetadataReference.CreateFromFile(path));
        var options = new CSharpCompilationOptions(OutputKind.DynamicallyLinkedLibrary);
        using var image = new MemoryStream();
        Assert.Empty(CSharpCompilation.Create(Name, sources, references, options).Emit(image).Diagnostics
            .Where(found => found.Severity == DiagnosticSeverity.Error).Select(found => $"{found}").ToArray());
        image.Position = 0;
        return new AssemblyLoadContext("checks").LoadFromStream(image);
    }

    // A condition is still evaluated when it is off, because opening a box is one.
    private SyntaxTree WithSwitches(string file)
    {
        SyntaxNode root = Parse(Repository.Read(file)).GetRoot();
        IEnumerable<ExpressionSyntax> refusing = root.DescendantNodes().SelectMany(node => node switch
        {
            IfStatementSyntax { Statement: not ThrowStatementSyntax } guard => Alternatives(guard.Condition),
            ConditionalExpressionSyntax { WhenTrue: ThrowExpressionSyntax } guard => [guard.Condition],
            _ => [],
        });
        ExpressionSyntax[] accepting =
        [
            .. root.DescendantNodes().OfType<ConditionalExpressionSyntax>()
                .Where(guard => guard.WhenFalse.IsKind(SyntaxKind.NullLiteralExpression))
                .Select(guard => guard.Condition),
        ];
        return Parse(root.ReplaceNodes([.. refusing, .. accepting], (condition, _) =>
        {
            string isOn = $"Switches.IsOn({_checks.Count})";
            _checks.Add($"{Path.GetFileNameWithoutExtension(file)}: {condition}");
            return SyntaxFactory.ParseExpression(
                accepting.Contains(condition) ? $"(({condition}) || !{isOn})" : $"(({condition}) && {isOn})");
        }).ToFullString());
    }
}
