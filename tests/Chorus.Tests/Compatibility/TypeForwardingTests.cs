using System.Reflection;
using Chorus.Tests.House;

namespace Chorus.Tests.Compatibility;

/// <summary>A program that was compiled against 0.2.0 names these types with the assembly Chorus.Client.</summary>
public sealed class TypeForwardingTests
{
    [Theory]
    [InlineData("Protocol")]
    [InlineData("Sockets")]
    [InlineData("Client.Core")]
    [InlineData("Engine")]
    public void Every_released_type_that_moved_is_found_in_the_old_assembly(string project)
    {
        HashSet<string> released = [.. Repository.Lines("tests/Chorus.Tests/Compatibility/moved-since-0.2.txt")];
        Type[] types =
        [
            .. Assembly.Load($"Chorus.{project}").GetExportedTypes()
                .Where(type => released.Contains(type.FullName!.Split('`')[0].Replace('+', '.'))),
        ];
        Assert.NotEmpty(types);
        Assert.All(types, type => Assert.Same(type, Type.GetType($"{type.FullName}, Chorus.Client")));
    }
}
