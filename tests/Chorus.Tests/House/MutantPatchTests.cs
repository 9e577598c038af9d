using System.Diagnostics;
using System.Text.RegularExpressions;

namespace Chorus.Tests.House;

/// <summary>The mutants fit today's sources. Only <c>scripts/test --long</c> builds and hunts them.</summary>
public sealed class MutantPatchTests
{
    private const string Folder = "tests/Mutants";

    [Fact]
    [Trait("Needs", "git")]
    public async Task Every_patch_applies()
    {
        var start = new ProcessStartInfo("git", ["apply", "--check", .. FilesEndingIn(".patch")])
        {
            WorkingDirectory = Repository.Root,
            RedirectStandardError = true,
        };

        using Process git = Process.Start(start)!;
        string errors = await git.StandardError.ReadToEndAsync();
        await git.WaitForExitAsync();

        Assert.True(git.ExitCode == 0, $"Repair these patches with scripts/simulate --edit-mutants.\n{errors}");
    }

    [Fact]
    public void No_hunk_could_apply_in_the_wrong_place() => Repository.Expect(
        "The lines of this hunk occur more than once. Move the mutant, or tell the places apart by a comment.",
        from patch in FilesEndingIn(".patch")
        let source = Repository.Read(patch[(Folder.Length + 1)..^".patch".Length])
        from hunk in Repository.Read(patch).Split("\n@@").Skip(1).Select(hunk => hunk.Split('\n'))
        let oldLines = hunk.Skip(1).Where(line => line is [' ' or '-', ..]).Select(line => line[1..])
        where source.AsSpan().Count($"\n{string.Join('\n', oldLines)}\n") > 1
        select $"{patch}: @@{hunk[0]}");

    [Fact]
    public void Every_mutant_has_a_switch_a_patch_and_a_seed()
    {
        string[] declared = NamesIn(".cs", @"^[^/\n]*?(\w+) = false");
        string[] used = NamesIn(".patch", @"Mutants\.(\w+)\b(?!"")");
        string[] listed = NamesIn("seeds.tsv", @"^(\w+)\s+\S+\s+\d+");

        Assert.NotEmpty(declared);
        Repository.Expect("No patch uses these switches. Was a hunk lost in a repair?", declared.Except(used));
        Repository.Expect($"No class in {Folder} declares these mutants.", used.Union(listed).Except(declared));
        Repository.Expect(
            "Find a seed with scripts/simulate --mutant NAME --scenario SCENARIO --save-seeds.",
            declared.Except(listed));
    }

    [Fact]
    public void The_product_has_no_mutant() => Repository.Expect(
        $"A deliberate bug belongs in a patch in {Folder}; see CONTRIBUTING.md.",
        from file in Repository.Sources
        where !Repository.IsIn(file, "tests")
            && Repository.Read(file).Contains("mutant", StringComparison.OrdinalIgnoreCase)
        select file);

    [Fact]
    public void Only_the_simulator_selects_the_small_limits() => Assert.Equal(
        ["Common/Protocol/ScaledLimits.cs", "tests/Chorus.Simulation/SmallLimits.cs"],
        Repository.Sources.Where(file => Regex.IsMatch(Repository.Read(file), @"\bScaleDown\(")));

    private static IEnumerable<string> FilesEndingIn(string ending) => Repository.Files
        .Where(file => Repository.IsIn(file, Folder) && file.EndsWith(ending, StringComparison.Ordinal));

    private static string[] NamesIn(string ending, string pattern) =>
    [
        .. FilesEndingIn(ending)
            .SelectMany(file => Regex.Matches(Repository.Read(file), pattern, RegexOptions.Multiline))
            .Select(match => match.Groups[1].Value),
    ];
}
