using System.Reflection;
using System.Text.RegularExpressions;

namespace Chorus.Tests.House;

/// <summary>The libraries show programs only the types that the manual supports.</summary>
public sealed partial class PublicSurfaceTests
{
    [Fact]
    public void The_public_types_are_exactly_those_that_the_manual_lists()
    {
        string section = Repository.Read("docs/dotnet.md").Split("\n## Supported types\n")[1].Split("\n## ")[0];
        HashSet<string> listed = [.. TypeNamePattern().Matches(section).Select(match => match.Groups[1].Value)];
        // This leaves out the generated types, which have no source in the tree.
        HashSet<string> written =
        [
            .. from file in Repository.Sources
               let source = CSharpSource.Of(file)
               from type in source.Types
               select $"{source.Namespace}.{type.Name}",
        ];
        HashSet<string> exported =
        [
            .. from project in Repository.Files
               where Repository.IsIn(project, "Common") && project.EndsWith(".csproj", StringComparison.Ordinal)
               from type in Assembly.Load(Path.GetFileNameWithoutExtension(project)).GetExportedTypes()
               let name = type.Name.Split('`')[0]
               where !type.IsNested
               where written.Contains($"{type.Namespace}.{name}") || type.IsSubclassOf(typeof(Delegate))
               select name,
        ];
        Repository.Expect(
            "Make the type internal, or list it under 'Supported types' in docs/dotnet.md.", exported.Except(listed));
        Repository.Expect("docs/dotnet.md lists a type that is not public.", listed.Except(exported));
    }

    [GeneratedRegex("`([A-Z][A-Za-z]+)`")]
    private static partial Regex TypeNamePattern();
}
