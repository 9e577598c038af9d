using Chorus.Tests.House;

namespace Chorus.ExampleTests;

/// <summary>What the .NET pages show is what these tests compile and run.</summary>
public sealed class PageTests
{
    [Theory]
    [InlineData("docs/custom-state-machines.md", "examples/dotnet/Counter/Program.cs")]
    [InlineData("docs/dotnet.md", "examples/dotnet/Hello/Program.cs")]
    [InlineData("docs/custom-state-machines.md", "tests/Chorus.ExampleTests/CountersTests.cs")]
    public void The_page_shows_the_whole_of_a_program(string page, string file)
    {
        string shown = string.Join('\n', Repository.Lines(file));
        bool isShown = Repository.Read(page).Contains($"```csharp\n{shown}\n```", StringComparison.Ordinal);
        Assert.True(isShown, $"copy {file} into {page}");
    }
}
