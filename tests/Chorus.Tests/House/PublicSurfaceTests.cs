using System.ComponentModel;
using System.Reflection;

namespace Chorus.Tests.House;

/// <summary>Code completion offers users of the packages only the types that the manual supports.</summary>
public sealed class PublicSurfaceTests
{
    // Chorus.Raft is left out: it references nothing, and its types show only to code that imports its namespace.
    private static readonly string[] Packages =
        ["Protocol", "Sockets", "Client.Core", "Engine", "Client", "Server", "Testing"];

    [Fact]
    public void The_renamed_repair_desk_still_declares_its_released_method()
    {
        Type desk = Assembly.Load("Chorus.Server").GetType("Chorus.Common.Replica.RepairDesk")!;
        Assert.Equal(desk, desk.GetMethod("DoWork", [typeof(string)])!.DeclaringType);
    }

    [Fact]
    public void Every_public_type_is_either_listed_as_supported_or_hidden()
    {
        string listed = Repository.Read("docs/dotnet.md").Split("\n## Supported types\n")[1].Split("\n## ")[0];
        // Generated types have no source in the tree that could carry the attribute.
        HashSet<string> written =
        [
            .. from file in Repository.Sources
               let source = CSharpSource.Of(file)
               from type in source.Types
               select $"{source.Namespace}.{type.Name}",
        ];
        Repository.Expect(
            "Make the type internal, list it under 'Supported types' in docs/dotnet.md, or mark it "
                + "[EditorBrowsable(EditorBrowsableState.Never)].",
            from package in Packages
            from type in Assembly.Load($"Chorus.{package}").GetExportedTypes()
            let name = type.Name.Split('`')[0]
            where !type.IsNested && written.Contains($"{type.Namespace}.{name}")
            let isHidden = type.GetCustomAttribute<EditorBrowsableAttribute>(inherit: false)?.State
                == EditorBrowsableState.Never
            where isHidden == listed.Contains($"`{name}`", StringComparison.Ordinal)
            select $"{type.FullName} is {(isHidden ? "both listed and hidden" : "neither listed nor hidden")}");
    }
}
