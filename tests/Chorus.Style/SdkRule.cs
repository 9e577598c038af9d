using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.Loader;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Chorus.Style;

/// <summary>
/// Runs the SDK's analyzer of one style rule. The compiler cannot load it alone, and would run the analyzers of all
/// suggestions too, whatever their severity.
/// </summary>
public abstract class SdkRule(string id) : DiagnosticAnalyzer
{
    private static readonly DiagnosticAnalyzer[] All = Load();

    private readonly DiagnosticAnalyzer _analyzer = All.Single(
        analyzer => analyzer.SupportedDiagnostics.Any(rule => rule.Id == id));

    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics => _analyzer.SupportedDiagnostics;

    public override void Initialize(AnalysisContext context) => _analyzer.Initialize(context);

    private static DiagnosticAnalyzer[] Load()
    {
        Assembly own = typeof(SdkRule).Assembly;
        string folder = own.GetCustomAttribute<AssemblyMetadataAttribute>()!.Value!;
        AssemblyLoadContext context = AssemblyLoadContext.GetLoadContext(own)!;
        context.LoadFromAssemblyPath($"{folder}/Microsoft.CodeAnalysis.CodeStyle.dll");
        return
        [
            .. context.LoadFromAssemblyPath($"{folder}/Microsoft.CodeAnalysis.CSharp.CodeStyle.dll").GetTypes()
                .Where(type => type.IsDefined(typeof(DiagnosticAnalyzerAttribute), inherit: false))
                .Select(type => (DiagnosticAnalyzer)Activator.CreateInstance(type)!),
        ];
    }
}

[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class UnusedUsings() : SdkRule("IDE0005");

[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class AccessibilityModifiers() : SdkRule("IDE0040");

[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class UsingsOutsideNamespaces() : SdkRule("IDE0065");

[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class FileScopedNamespaces() : SdkRule("IDE0161");
